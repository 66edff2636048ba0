% `Connections()` lists user and virtual host of each client connection, of all protocols and on all running brokers.
% They are the elements 11 and 4 of the record `tracked_connection`, from RabbitMQ 3.10 to 4.3.
Connections = fun() ->
  [#{user => rabbit_data_coercion:to_binary(element(11, Tracked)), vhost => element(4, Tracked)}
    || Tracked <- rabbit_connection_tracking:list(), is_binary(element(4, Tracked))]
end,
