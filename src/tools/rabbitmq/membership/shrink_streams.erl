% Makes the streams run without the brokers in `Lost`, and notes how far each stream reaches.
% This must be done before these brokers return with blank volumes. Two empty members of three would elect one of
% themselves, and the member with the messages would cut its files to match (seen on 4.3.6).
Coordinator = {rabbit_stream_coordinator, node()},
IsLost = fun(Broker) -> lists:member(atom_to_binary(Broker, utf8), Lost) end,
HasCopy = fun(Stream) -> not lists:all(IsLost, Nodes(Stream)) end,

ShrinkCoordinator = fun() ->
  {ok, Members, _} = ra:members({local, Coordinator}),
  lists:any(IsLost, [Broker || {_, Broker} <- Members])
    andalso (ok = ra_server_proc:force_shrink_members_to_current_member(Coordinator)),
  Retry(fun() -> {ok, _, _} = ra:members(Coordinator), ok end, 8) end,

% `rabbit_stream_queue:delete_replica` refuses a broker that the cluster has forgotten.
DeleteLostMembers = fun(Stream) ->
  [{ok, ok, _} = rabbit_stream_coordinator:delete_replica(StreamId(Stream), Broker) || Broker <- Nodes(Stream), IsLost(Broker)] end,
Runs = fun(Stream) -> not lists:any(IsLost, Nodes(Stream)) andalso is_integer(catch LastOffset(Stream)) end,
Waiting = fun() -> [Name(Stream) || Stream <- Streams(), HasCopy(Stream), not Runs(Stream)] end,

Shrink = fun() ->
  [Fail("~s runs again", [Broker]) || Broker <- nodes(), IsLost(Broker)],
  ShrinkCoordinator(),
  [DeleteLostMembers(Stream) || Stream <- Streams(), HasCopy(Stream)],

  catch Retry(fun() -> [] = Waiting(), ok end, 120),
  case Waiting() of
    [] -> ok;
    [First | _] = All -> Fail("~b streams do not run without the lost brokers, such as `~ts`", [length(All), First]) end,

  Offsets = maps:from_list([{StreamId(Stream), LastOffset(Stream)} || Stream <- Streams(), HasCopy(Stream)]),
  ok = file:write_file(OffsetsFile, term_to_binary(Offsets), [sync]) end,

% There is no coordinator before the first stream. RabbitMQ 3.10 cannot shrink it, so its streams stay down with their files.
case is_pid(whereis(rabbit_stream_coordinator))
    andalso erlang:function_exported(ra_server_proc, force_shrink_members_to_current_member, 1) of
  true -> Shrink();
  false -> ok end.
