%% Puts numbered, persistent messages into a queue of RabbitMQ 4. Through a forwarded port, so many
%% would take minutes.
-module(fill).

-export([run/1]).


run({Name, Count}) ->
    {ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, list_to_binary(Name))),
    Exchange = rabbit_misc:r(<<"/">>, exchange, <<>>),
    Properties = rabbit_basic:properties([{delivery_mode, 2}]),
    Send = fun(Number) ->
                   {ok, Message} =
                       mc_amqpl:message(Exchange,
                                        <<"key">>,
                                        rabbit_basic:build_content(Properties,
                                                                   integer_to_binary(Number))),
                   rabbit_queue_type:deliver([Queue], Message, #{}, stateless)
           end,
    lists:foreach(Send, lists:seq(0, Count - 1)).
