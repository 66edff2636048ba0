% An expression goes on in the broker if mqctl is killed. The next one waits here until it has ended.
global:set_lock({mqctl_membership, self()}, [node()]),
Fail = fun(Format, Args) -> exit(unicode:characters_to_binary(io_lib:format(Format, Args))) end,
% A Raft cluster accepts one change of its members at a time, and none right after an election.
Retry = fun Retry(F, Tries) -> try ok = F() catch _:_ when Tries > 0 -> timer:sleep(250), Retry(F, Tries - 1) end end,
Nodes = fun(Q) -> case maps:get(nodes, amqqueue:get_type_state(Q)) of M when is_map(M) -> maps:keys(M); L -> L end end,
IsStream = fun(Q) -> amqqueue:get_type(Q) =:= rabbit_stream_queue end,
IsReplicated = fun(Q) -> IsStream(Q) orelse amqqueue:get_type(Q) =:= rabbit_quorum_queue end,
Text = fun(X) -> case unicode:characters_to_list(X) of L when is_list(L) -> X; _ -> base64:encode(X) end end,
Name = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), iolist_to_binary([Text(V), " ", Text(N)]) end,
% `all` is the function name of 3.10.
Brokers = fun(On) ->
  try erpc:call(On, rabbit_nodes, list_members, [], 20000)
  catch error:{exception, undef, _} -> erpc:call(On, rabbit_nodes, all, [], 20000) end end,
