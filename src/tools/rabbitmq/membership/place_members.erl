% Gives each quorum queue and stream one member on each broker whose ordinal is below `Size`, and no other member.
% `Which` is `all`, or `too_small` for the queues that have fewer members than they were declared with.
End = erlang:monotonic_time(second) + 90,
Ordinal = fun(B) -> {match, [D]} = re:run(atom_to_list(B), "@[^.]*-([0-9]+)([.]|$)", [{capture, [1], list}]), list_to_integer(D) end,
Staying = lists:sort([B || B <- Brokers(node()), Ordinal(B) < Size]),
length(Staying) =:= Size orelse Fail("the cluster has ~b of ~b brokers", [length(Staying), Size]),
Fresh = fun(Q) -> {ok, Now} = rabbit_amqqueue:lookup(amqqueue:get_name(Q)), Now end,

% Since 3.13, a new member has no vote at first, unless it is added as a voter.
Add = fun(Q, B) -> {resource, V, queue, N} = amqqueue:get_name(Q),
  case {IsStream(Q), erlang:function_exported(rabbit_quorum_queue, add_member, 5)} of
    {true, _} -> rabbit_stream_queue:add_replica(V, N, B);
    {_, true} -> rabbit_quorum_queue:add_member(V, N, B, voter, 20000);
    _ -> rabbit_quorum_queue:add_member(V, N, B, 20000) end end,

Delete = fun(Q, B) -> {resource, V, queue, N} = amqqueue:get_name(Q),
  case IsStream(Q) of
    true -> rabbit_stream_queue:delete_replica(V, N, B);
    false -> {Id, _} = amqqueue:get_pid(Q), {ok, _, Leader} = ra:members({Id, node()}),
      Leader =:= {Id, B} andalso ra:transfer_leadership(Leader, {Id, lists:nth(rand:uniform(Size), Staying)}),
      rabbit_quorum_queue:delete_member(V, N, B) end end,

% How much of the queue the leader and each member that stays have.
Positions = fun(Q) ->
  case IsStream(Q) of
    true -> maps:map(fun(_, {Offset, _}) -> Offset end, osiris_writer:query_replication_state(amqqueue:get_pid(Q)));
    false -> {Id, _} = Recorded = amqqueue:get_pid(Q),
      {ok, All, {_, Leader}} = ra:members(case lists:member(node(), Nodes(Q)) of true -> {Id, node()}; false -> Recorded end),
      maps:from_list([begin {ok, {{Index, _}, _}, _} = ra:local_query(M, fun erlang:is_tuple/1, 5000), {B, Index} end
        || {_, B} = M <- All, lists:member(B, [Leader | Staying])]) end end,

CatchUp = fun(Q, Members) -> Goal = lists:max(maps:values(Positions(Fresh(Q)))),
  Retry(fun() -> At = Positions(Fresh(Q)),
    case [B || B <- Members, maps:get(B, At, -2) < Goal] of [] -> ok; Late -> {not_in_sync, Late} end end, 20) end,

% Each change waits until the members before it have the messages. RabbitMQ deletes a member even if it has the only
% copy. And a stream elects a leader after each change: two new members are a majority that empties it (seen on 4.3.6).
Place = fun(Q) ->
  Before = fun(New) -> [B || B <- Staying, B < New orelse lists:member(B, Nodes(Q))] end,
  [Retry(fun() -> CatchUp(Q, Before(B)), Add(Fresh(Q), B) end, 8) || B <- Staying -- Nodes(Q)],
  [Retry(fun() -> CatchUp(Q, Staying), Delete(Fresh(Q), B) end, 8) || B <- Nodes(Q) -- Staying] end,
IsChosen = fun(Q) -> Which =:= all orelse length(Nodes(Q)) < min(DeclaredSize(Q), Size) end,
Open = fun() -> [Q || Q <- rabbit_amqqueue:list(), IsReplicated(Q), IsChosen(Q), lists:usort(Nodes(Q)) =/= Staying] end,
Errors = [{Name(Q), Why} || Q <- Open(), erlang:monotonic_time(second) < End,
  {failed, Why} <- [try Place(Q) catch _:Reason -> {failed, Reason} end]],

% The record of a stream changes a moment after its members.
catch Retry(fun() -> [] = Open(), ok end, 8),
case Open() of
  [] -> ok;
  [First | _] = Left -> Fail("the members of ~b queues are not in place, such as `~ts`: ~0P",
    [length(Left), Name(First), proplists:get_value(Name(First), Errors, unfinished), 12]) end,

% No stream runs without a majority of the stream coordinator, which looks for new brokers only once a minute.
Coordinators = [{rabbit_stream_coordinator, Broker} || Broker <- Staying,
  is_pid(erpc:call(Broker, erlang, whereis, [rabbit_stream_coordinator], 20000))],
GrowCoordinator = fun() ->
  {ok, CoordinatorMembers, CoordinatorLeader} = ra:members(hd(Coordinators)),
  case Staying -- [Broker || {_, Broker} <- CoordinatorMembers] of
    [] -> ok;
    Missing -> ra:cast_aux_command(CoordinatorLeader, maybe_resize_coordinator_cluster), {missing, Missing} end end,
Coordinators =:= [] orelse (catch Retry(GrowCoordinator, 120)) =:= ok
  orelse Fail("the stream coordinator does not have a member on each broker", []),
ok.
