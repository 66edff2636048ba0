% Carries out `Repair` for the queues or virtual hosts in `Names`, and prints those that failed, with the reason.
% It runs in `Broker`, unless that broker is lost. Each repair tests again that it is needed and loses nothing.
% An expression goes on in the broker if mqctl is killed. The next one waits here until it has ended.
global:set_lock({mqctl_membership, self()}, [node()]),
Wanted = maps:from_list([{Name, true} || Name <- Names]),
Key = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), [Text(V), Text(N)] end,
Chosen = [Q || Q <- Queues, is_map_key(Key(Q), Wanted)],
Type = fun(Q) -> maps:get(amqqueue:get_type(Q), Types) end,
Fresh = fun(Q) -> case rabbit_amqqueue:lookup(amqqueue:get_name(Q)) of {ok, Now} -> Now; _ -> Q end end,
Member = fun(Q) -> {element(1, amqqueue:get_pid(Q)), Broker} end,
IsAlive = fun(Q) -> P = amqqueue:get_pid(Fresh(Q)), is_pid(P) andalso rpc:call(node(P), erlang, is_process_alive, [P], 5000) =:= true end,
RunsHere = fun(Q) -> case Type(Q) of
  quorum -> is_pid(whereis(element(1, Member(Q))));
  stream -> lists:any(fun(Role) -> is_map_key({Role, amqqueue:get_name(Q)}, osiris_counters:overview()) end, [osiris_writer, osiris_replica]) end end,
% Members need a moment to start, and to elect a leader. All queues share this time.
End = erlang:monotonic_time(second) + 20,
Soon = fun Soon(Holds) -> Holds() orelse (erlang:monotonic_time(second) < End andalso timer:sleep(250) =:= ok andalso Soon(Holds)) end,
% A queue accepts one change of its members at a time.
Retry = fun Retry(F, Tries) -> case catch F() of ok -> ok; _ when Tries > 0 -> timer:sleep(250), Retry(F, Tries - 1); Error -> exit(Error) end end,

% RabbitMQ changes the members in the record of a queue even if the queue has no majority to agree.
HasMajority = fun(Q) -> element(1, ra:consistent_query(amqqueue:get_pid(Fresh(Q)), {erlang, is_tuple, []}, 1000)) =:= ok end,
RequireLeader = fun(Q) -> Soon(fun() -> case Type(Q) of quorum -> HasMajority(Q); stream -> IsAlive(Q) end end)
  orelse exit(<<"the queue has no leader with a majority">>) end,
% A stream elects a leader after each change, and a majority of empty members would empty it (seen on 4.3.6).
Offsets = fun(Q) -> [Offset || {Offset, _} <- maps:values(osiris_writer:query_replication_state(amqqueue:get_pid(Fresh(Q))))] end,
RequireCopies = fun(Q) -> Goal = lists:max(Offsets(Q)),
  Retry(fun() -> case 2 * length([Offset || Offset <- Offsets(Q), Offset >= Goal]) > length(maps:get(nodes, amqqueue:get_type_state(Fresh(Q)))) of
    true -> ok; false -> <<"most members of the stream still copy its messages">> end end, 120) end,
% The coordinator accepts a new member at once, and the record of the stream lists it only after the election.
% Until then `RequireCopies` would count the old members, and let the next member be added too early.
AwaitStreamMember = fun(Q) -> {resource, Vhost, queue, StreamName} = amqqueue:get_name(Q),
  Retry(fun() -> case lists:member(Broker, maps:get(nodes, amqqueue:get_type_state(Fresh(Q)))) andalso IsAlive(Q) of
    true -> ok;
    false -> rabbit_stream_queue:add_replica(Vhost, StreamName, Broker), <<"the stream did not get the member">> end end, 120) end,
Add = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), RequireLeader(Q), Type(Q) =:= stream andalso RequireCopies(Q),
  Retry(fun() -> case Type(Q) of
    quorum -> rabbit_quorum_queue:add_member(V, N, Broker, 20000);
    stream -> rabbit_stream_queue:add_replica(V, N, Broker) end end, 20),
  Type(Q) =:= stream andalso AwaitStreamMember(Q) end,
Delete = fun(Q) -> {resource, V, queue, N} = amqqueue:get_name(Q), RequireLeader(Q),
  Retry(fun() -> case Type(Q) of
    quorum -> rabbit_quorum_queue:delete_member(V, N, Broker);
    stream -> case rabbit_stream_queue:delete_replica(V, N, Broker) of
      % RabbitMQ 3.10 refuses this for a stopped broker, but its stream coordinator does not.
      {error, node_not_running} -> element(2, rabbit_stream_coordinator:delete_replica(maps:get(name, amqqueue:get_type_state(Q)), Broker));
      Result -> Result end end end, 20) end,

% The same calls as in the boot of a broker after a crash: the queue checks its files.
StartClassic = fun(Q) ->
  Pid = Either(fun() -> rabbit_amqqueue_sup_sup:start_queue_process(node(), Q) end,
    fun() -> rabbit_amqqueue_sup_sup:start_queue_process(node(), Q, recovery) end),
  {new, _} = gen_server2:call(Pid, {init, {self(), non_clean_shutdown}}, infinity),
  Pid ! {self(), go} end,
Start = fun(Q) -> case Type(Q) of
  classic -> IsAlive(Q) orelse StartClassic(Q);
  quorum -> RunsHere(Q) orelse case ra:restart_server(quorum_queues, Member(Q)) of
    ok -> ok; {error, name_not_registered} -> exit(<<"the member has no data">>); Error -> exit(Error) end;
  % The coordinator starts the members of streams.
  stream -> [catch ra:restart_server(coordination, {rabbit_stream_coordinator, B}) || B <- [node() | nodes()]] end end,

Restart = fun() ->
  Classic = [Q || Q <- AllQueues(), amqqueue:get_type(Q) =:= rabbit_classic_queue, amqqueue:qnode(Q) =:= node()],
  % RabbitMQ 3.10 does not boot with a queue whose files are damaged.
  lists:all(IsAlive, Classic) orelse exit(<<"a classic queue of the broker is down, and may keep it from booting">>),
  IsStored = fun(Q) -> [{_, All}, {_, Persistent}] = rabbit_amqqueue:info(Fresh(Q), [messages, messages_persistent]), All =:= Persistent end,
  lists:all(IsStored, Classic) orelse exit(<<"a restart would lose messages that are not persistent">>),
  [catch rabbit_stream_queue:transfer_leadership(Q, hd(Others)) || Q <- Queues, Type(Q) =:= stream, amqqueue:qnode(Q) =:= node(),
    [_ | _] = Others <- [[B || B <- maps:get(nodes, amqqueue:get_type_state(Q)), lists:member(B, nodes())]]],
  % The boot prints text, and must go on if the CLI has ended.
  {_, Monitor} = spawn_monitor(fun() -> group_leader(whereis(user), self()), ok = rabbit:stop(), ok = rabbit:start() end),
  receive {_, Monitor, process, _, normal} -> ok; {_, Monitor, process, _, Why} -> exit(Why) end end,

% The rest of an error may contain messages.
Reason = fun Reason({Tag, Why}) when Tag =:= error; Tag =:= 'EXIT'; Tag =:= badmatch -> Reason(Why);
  Reason(Why) when tuple_size(Why) > 0 -> Reason(element(1, Why));
  Reason(Why) when is_atom(Why); is_binary(Why) -> Why; Reason(_) -> error end,
Try = fun(Name, F) -> try F(), [] catch _:Why -> [#{name => Name, reason => Reason(Why)}] end end,
Each = fun(F) -> lists:append([Try(lists:last(Key(Q)), fun() -> F(Q) end) || Q <- Chosen]) end,
Failed = case Repair of
  start_vhosts -> lists:append([Try(Text(V), fun() -> case rabbit_vhost_sup_sup:start_vhost(V) of
    {ok, _} -> ok; {error, {already_started, _}} -> ok; Error -> exit(Error) end end)
    || V <- rabbit_vhost:list_names(), is_map_key(Text(V), Wanted)]);
  start -> Each(Start);
  restart -> Try(node(), fun() -> is_pid(whereis(ra_log_wal)) orelse Restart() end);
  elect -> Each(fun(Q) -> case Type(Q) of
    quorum -> ra:trigger_election(Member(Q));
    stream -> Start(Q), IsAlive(Q) orelse rabbit_stream_coordinator:restart_stream(Q) end end);
  % Only the members of streams start in the background.
  replace -> Each(fun(Q) -> RunsHere(Q) orelse (Type(Q) =:= stream andalso Soon(fun() -> RunsHere(Q) end))
    orelse begin Delete(Q), Add(Q) end end);
  delete -> lists:member(Broker, nodes()) andalso exit(<<"the broker runs again">>), Each(Delete);
  add -> Each(Add) end,
io:format("mqctl ~s~n", [rabbit_json:encode(#{failedRepairs => Failed})])
