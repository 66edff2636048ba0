% The beginning of `queue_states.erl` and `queue_repair.erl`.
% `Old` is the call of RabbitMQ 3.10.
Either = fun(New, Old) -> try New() catch error:undef -> Old() end end,
Text = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end,
Types = #{rabbit_classic_queue => classic, rabbit_quorum_queue => quorum, rabbit_stream_queue => stream},
Queues = [Q || Q <- AllQueues(), is_map_key(amqqueue:get_type(Q), Types), not is_pid(amqqueue:get_exclusive_owner(Q))],
