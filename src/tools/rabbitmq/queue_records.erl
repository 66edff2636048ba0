% The beginning of `queue_states.erl` and `queue_repair.erl`.
% `Old` is the call of RabbitMQ 3.10.
Either = fun(New, Old) -> try New() catch error:undef -> Old() end end,
Text = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end,
Types = #{rabbit_classic_queue => classic, rabbit_quorum_queue => quorum, rabbit_stream_queue => stream},
% The list of queues leaves out the classic queues of stopped brokers, and those that failed to recover.
Durable = Either(fun() -> rabbit_db_queue:get_all_durable() end, fun() -> ets:tab2list(rabbit_durable_queue) end),
Queues = lists:keysort(2, maps:values(maps:from_list([{amqqueue:get_name(Q), Q} || Q <- Durable ++ rabbit_amqqueue:list(),
  is_map_key(amqqueue:get_type(Q), Types), not is_pid(amqqueue:get_exclusive_owner(Q))]))),
