% `rabbit_amqqueue:list` leaves out the classic queues of stopped brokers, and those that failed to recover.
% RabbitMQ 3.10 has no module `rabbit_db_queue`. The second element of a queue is its name.
AllQueues = fun() -> lists:ukeysort(2, rabbit_amqqueue:list()
  ++ try rabbit_db_queue:get_all_durable() catch error:undef -> ets:tab2list(rabbit_durable_queue) end) end,
