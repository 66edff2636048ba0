% Runs in the broker that leaves. `Peer` is a broker that stays, and `Lost` are the queues that may be lost.
% The Erlang VM runs until the end: with two brokers, `Peer` alone would have no majority to forget the other one.
On = fun(M, F, A) -> erpc:call(Peer, M, F, A, 60000) end,
rabbit:is_booting() andalso Fail("the broker is booting", []),
On(rabbit, is_running, []) andalso lists:member(Peer, Brokers(Peer)) orelse Fail("~s does not run", [Peer]),
IsMember = fun() -> lists:member(node(), Brokers(Peer)) end,

IsHere = fun(Q) ->
  case IsReplicated(Q) of
    true -> lists:member(node(), Nodes(Q));
    false -> not is_pid(amqqueue:get_exclusive_owner(Q)) andalso amqqueue:qnode(Q) =:= node()
      andalso not lists:member(Name(Q), Lost) end end,
% The list of queues leaves out the classic queues of stopped brokers.
Held = fun() -> Down = [Q || V <- On(rabbit_vhost, list_names, []), Q <- On(rabbit_amqqueue, list_down, [V])],
  lists:usort([Name(Q) || Q <- Down ++ On(rabbit_amqqueue, list, []), IsHere(Q)]) end,
Refuse = fun([]) -> ok; ([First | _] = All) -> Fail("~b queues still need this broker, such as `~ts`", [length(All), First]) end,

% The stream coordinator is a Raft cluster of its own, which may need this broker for the change.
LeaveCoordinator = fun(Id) ->
  {ok, _, Leader} = ra:members({Id, Peer}),
  Leader =:= {Id, node()} andalso ra:transfer_leadership(Leader, {Id, Peer}),
  Retry(fun() -> case ra:remove_member({Id, Peer}, {Id, node()}) of {error, not_member} -> ok; Other -> Other end end, 40) end,

Forget = fun() ->
  try On(rabbit_db_cluster, forget_member, [node(), false])
  catch error:{exception, undef, _} -> On(rabbit_mnesia, forget_cluster_node, [node(), false]) end end,

case IsMember() of
  true ->
    Refuse(Held()),
    [LeaveCoordinator(Id) || Id <- [rabbit_stream_coordinator], is_pid(whereis(Id)) orelse is_pid(On(erlang, whereis, [Id]))],
    ok = rabbit:stop(),
    % A client may have declared a queue since the first check.
    case Held() of [] -> ok; New -> rabbit:start(), Refuse(New) end,
    Result = (catch Forget()),
    IsMember() andalso Fail("the cluster did not forget the broker: ~0P", [Result, 12]);
  % An interrupted run has forgotten the broker, or it runs alone and may have queues of its own.
  false ->
    rabbit:is_running() andalso Refuse([Name(Q) || Q <- rabbit_amqqueue:list()]),
    ok = rabbit:stop() end,

% A forgotten broker cannot boot from its data. Without it, a later pod on this volume joins as a new broker.
application:stop(ra),
Folder = try rabbit:data_dir() catch error:undef -> rabbit_mnesia:dir() end,
Prefix = "mqctl-removed-" ++ integer_to_list(erlang:system_time(second)) ++ "-",
[ok = file:rename(Path, filename:join(filename:dirname(Path), Prefix ++ filename:basename(Path)))
  || Path <- [Folder, rabbit_feature_flags:enabled_feature_flags_list_file()], filelib:is_file(Path)],
ok.
