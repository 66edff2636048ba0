%% Repairs queues and virtual hosts. Each repair first checks that it's still needed. Only the ones
%% that empty something lose messages.
-module(mqctl_repair).

-export([repair/1, start_classic_queue/1]).


%% Runs in `broker`, unless that broker is lost. `names` lists virtual hosts, or pairs of virtual
%% host and queue. Returns what couldn't be repaired.
-spec repair(map()) -> [#{name := binary(), reason := binary()}].
repair(#{<<"repair">> := Repair, <<"broker">> := Broker, <<"names">> := Names}) ->
    mqctl_members:lock(),

    %% Members need a moment to start and elect a leader. All queues share this deadline.
    Job = #{broker => subject(Repair, Broker), deadline => erlang:monotonic_time(second) + 20},
    repair(binary_to_atom(Repair, utf8), maps:from_list([ {Name, true} || Name <- Names ]), Job).


subject(<<"delete">>, Lost) -> binary_to_atom(Lost, utf8);
subject(_Repair, _ThisBroker) -> node().


repair(start_vhosts, Wanted, _Job) ->
    repair_vhosts(Wanted, fun(Vhost) -> start_vhost(Vhost) end);
repair(empty_vhosts, Wanted, _Job) ->
    repair_vhosts(
      Wanted,
      fun(Vhost) -> rabbit_vhost_sup_sup:is_vhost_alive(Vhost) orelse empty_vhost(Vhost) end);
repair(repair_stores, Wanted, _Job) ->
    repair_vhosts(Wanted, fun(Vhost) -> repair_store(Vhost) end);
repair(end_maintenance, _Wanted, _Job) ->
    attempt(node(), fun() -> ok = rabbit_maintenance:revive() end);
repair(open_listeners, _Wanted, _Job) ->
    %% A suspended listener can be resumed, but a stopped one only comes back with a restart.
    [ mqctl_errors:tolerate(fun() -> ranch:resume_listener(Listener) end)
      || {Listener, _} <- ranch_server:get_listener_sups() ],
    attempt(node(), fun() -> mqctl_health:closed_ports() =:= [] orelse restart_broker() end);
repair(start_khepri, _Wanted, _Job) ->
    attempt(
      node(),
      fun() -> mqctl_health:raft_role(rabbitmq_metadata) =/= down orelse restart_broker() end);
repair(reload_mnesia, _Wanted, _Job) ->
    attempt(node(), fun() -> mqctl_mnesia:unknown_queues() =:= 0 orelse restart_broker() end);
repair(start_coordinator, _Wanted, _Job) ->
    attempt(node(), fun() -> mqctl_members:restore_stream_coordinator() end);
repair(restart_broker, _Wanted, _Job) ->
    attempt(node(), fun() -> is_pid(whereis(ra_log_wal)) orelse restart_broker() end);
repair(Repair, Wanted, #{broker := Broker} = Job) ->
    Repair =:= delete andalso lists:member(Broker, nodes()) andalso
    mqctl_errors:fail("the broker is running again"),
    lists:append([ attempt(Name,
                           fun() ->
                                   is_added(Repair, Queue, Broker) orelse
                                   repair_queue(Repair, mqctl_queues:type(Queue), Queue, Job)
                           end)
                   || Queue <- mqctl_queues:shared(),
                      [_, Name] = Names <- [mqctl_queues:names(Queue)],
                      is_map_key(Names, Wanted) ]).


%% While a stream's new member is catching up, RabbitMQ rejects a repeated request to add it.
is_added(Repair, Queue, Broker) ->
    Repair =:= add andalso mqctl_queues:type(Queue) =:= stream andalso
    lists:member(Broker, mqctl_queues:members(Queue)) andalso runs_here(stream, Queue).


repair_vhosts(Wanted, Repair) ->
    lists:append([ attempt(Name, fun() -> Repair(Vhost) end)
                   || Vhost <- rabbit_vhost:list_names(),
                      Name <- [mqctl_text:from_bytes(Vhost)],
                      is_map_key(Name, Wanted) ]).


attempt(Name, Repair) ->
    mqctl_limits:safe_point(),
    try Repair() of
        _ -> []
    catch
        _:Reason:Stack -> [#{name => Name, reason => mqctl_errors:cause(Reason, Stack)}]
    end.


start_vhost(Vhost) ->
    Dir = rabbit_vhost:msg_store_dir_path(Vhost),
    mqctl_files:make_accessible(Dir),
    %% An abandoned restore can leave the `mqctl_holds` marker behind.
    file:del_dir(mqctl_data_dir:vhost_marker(Dir)),
    case rabbit_vhost_sup_sup:start_vhost(Vhost) of
        {ok, _} -> ok;
        {error, {already_started, _}} -> ok;
        Error -> exit(Error)
    end.


repair_queue(start, classic, Queue, _Job) ->
    mqctl_files:make_accessible(mqctl_data_dir:classic_dir(Queue)),
    is_alive(Queue) orelse start_classic_queue(Queue);
repair_queue(start, quorum, Queue, Job) ->
    [ mqctl_files:make_accessible(Dir) || Dir <- mqctl_files:quorum_dirs(Queue) ],
    runs_here(quorum, Queue) orelse
    case mqctl_versions:restart_member(server(Queue, Job)) of
        ok -> ok;
        {error, name_not_registered} -> mqctl_errors:fail("the member has no data");
        Error -> exit(Error)
    end;
repair_queue(repair_streams, stream, Queue, Job) ->
    repair_stream(Queue, Job);
repair_queue(start, stream, Queue, _Job) ->
    %% Stream members are started by the coordinator.
    [ mqctl_errors:tolerate(
        fun() -> ra:restart_server(coordination, {rabbit_stream_coordinator, Broker}) end)
      || Broker <- [node() | nodes()] ],
    is_pid(whereis(rabbit_stream_coordinator)) andalso mqctl_streams:announce(Queue);
repair_queue(empty, classic, Queue, _Job) ->
    is_alive(Queue) orelse empty_classic_queue(Queue);
repair_queue(empty, quorum, Queue, Job) ->
    mqctl_queues:members(Queue) =:= [node()] orelse
    mqctl_errors:fail("the queue has other members"),

    %% A freshly started member doesn't crash until it reaches the damage.
    eventually(fun() -> not runs_here(quorum, Queue) orelse has_leader(quorum, Queue) end, Job),
    runs_here(quorum, Queue) orelse empty_quorum_queue(Queue, Job);
repair_queue(empty, stream, Queue, Job) ->
    mqctl_queues:members(Queue) =:= [node()] orelse
    mqctl_errors:fail("the stream has other members"),
    mqctl_health:raft_role(rabbit_stream_coordinator) =:= leader orelse
    mqctl_errors:fail("the stream coordinator is not running"),
    eventually(fun() -> is_alive(Queue) end, Job) orelse
    mqctl_streams:while_stopped(Queue,
                                fun() -> mqctl_files:set_aside(mqctl_stream_files:dir(Queue)) end);
repair_queue(elect, quorum, Queue, Job) ->
    ra:trigger_election(server(Queue, Job));
repair_queue(elect, stream, Queue, Job) ->
    repair_queue(start, stream, Queue, Job),
    is_alive(Queue) orelse rabbit_stream_coordinator:restart_stream(Queue);
repair_queue(replace, Type, Queue, Job) ->
    %% Only stream members start in the background.
    Runs = runs_here(Type, Queue) orelse
        (Type =:= stream andalso eventually(fun() -> runs_here(Type, Queue) end, Job)),
    [ repair_queue(Step, Type, Queue, Job) || not Runs, Step <- [delete, add] ];
repair_queue(delete, Type, Queue, #{broker := Broker} = Job) ->
    require_leader(Type, Queue, Job),
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    case Type of
        quorum ->
            mqctl_errors:retry(fun() -> rabbit_quorum_queue:delete_member(Vhost, Name, Broker) end,
                               20);
        stream ->
            mqctl_errors:retry(fun() -> mqctl_versions:delete_stream_member(Queue, Broker) end, 20)
    end;
repair_queue(add, quorum, Queue, #{broker := Broker} = Job) ->
    require_leader(quorum, Queue, Job),
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    mqctl_errors:retry(fun() -> rabbit_quorum_queue:add_member(Vhost, Name, Broker, 20000) end, 20);
repair_queue(add, stream, Queue, #{broker := Broker} = Job) ->
    require_leader(stream, Queue, Job),
    require_copies(Queue),
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    mqctl_errors:retry(fun() -> rabbit_stream_queue:add_replica(Vhost, Name, Broker) end, 20),

    %% The coordinator accepts a new member immediately, but the stream record doesn't list it until
    %% after the election. In the meantime, `require_copies` would count the old members and let the
    %% next one be added too early.
    HasMember =
        fun() ->
                case lists:member(Broker, mqctl_queues:members(Queue)) andalso is_alive(Queue) of
                    true ->
                        ok;
                    false ->
                        rabbit_stream_queue:add_replica(Vhost, Name, Broker),
                        mqctl_errors:fail("the new member did not join the stream")
                end
        end,
    mqctl_errors:retry(HasMember, 120).


empty_vhost(Vhost) ->
    mqctl_files:set_aside(rabbit_vhost:msg_store_dir_path(Vhost)),
    start_vhost(Vhost).


empty_classic_queue(Queue) ->
    mqctl_files:set_aside(mqctl_data_dir:classic_dir(Queue)),
    start_classic_queue(Queue).


%% When RabbitMQ can't find a member, it starts a new one.
empty_quorum_queue(Queue, Job) ->
    Server = server(Queue, Job),
    [ mqctl_files:set_aside(Dir) || Dir <- mqctl_files:quorum_dirs(Queue) ],
    mqctl_versions:force_delete_member(Server),

    mqctl_versions:recover_member(mqctl_versions:renew_member_id(Queue)),
    ra:trigger_election(Server).


%% A member with peers is replaced. A sole member keeps whatever is intact.
repair_stream(Stream, Job) ->
    {Files, _Faults} = lists:unzip(mqctl_stream_files:damaged(mqctl_stream_files:dir(Stream))),
    case mqctl_queues:members(Stream) of
        _ when Files =:= [] ->
            ok;
        [_] ->
            Segments = lists:usort(lists:map(fun filename:rootname/1, Files)),
            mqctl_streams:while_stopped(
              Stream, fun() -> [ mqctl_stream_files:repair(Segment) || Segment <- Segments ] end);
        _ ->
            [ mqctl_files:keep_copy(File) || File <- Files ],
            [ repair_queue(Step, stream, Stream, Job) || Step <- [delete, add] ]
    end.


%% After a crash, the store rescans its files, and the queues drop any messages that it didn't find.
repair_store(Vhost) ->
    Check = fun() -> mqctl_message_store:damaged(Vhost, mqctl_message_store:tables()) end,
    [ mqctl_files:make_accessible(File) || {File, forbidden} <- Check() ],
    Files = [ File || {File, damaged} <- Check() ],
    [ mqctl_files:keep_copy(File) || File <- Files, filelib:is_file(File) ],

    Store = fun() -> rabbit_vhost_msg_store:vhost_store_pid(Vhost, msg_store_persistent) end,
    Old = Store(),
    HasRestarted =
        fun() -> start_vhost(Vhost), is_pid(Store()) andalso Store() =/= Old andalso ok end,
    Files =/= [] andalso exit(Old, kill) andalso mqctl_errors:retry(HasRestarted, 1200).


%% Makes the same calls as a broker booting after a crash, so that the queue checks its files.
-spec start_classic_queue(tuple()) -> term().
start_classic_queue(Queue) ->
    Pid = mqctl_versions:start_queue_process(Queue),
    {new, _} = gen_server2:call(Pid, {init, {self(), non_clean_shutdown}}, infinity),
    Pid ! {self(), go}.


%% RabbitMQ updates the members in the queue record even if there is no majority to agree.
require_leader(Type, Queue, Job) ->
    eventually(fun() -> has_leader(Type, Queue) end, Job) orelse
    mqctl_errors:fail("the queue has no leader with a majority").


has_leader(quorum, Queue) ->
    element(1, ra:consistent_query(leader(Queue), {erlang, is_tuple, []}, 1000)) =:= ok;
has_leader(stream, Queue) -> is_alive(Queue).


%% A stream elects a leader after each change, and a majority of empty members would empty it (seen
%% on 4.3.6).
require_copies(Stream) ->
    Goal = lists:max(offsets(Stream)),
    HaveCopies = fun() ->
                         Copies = length([ Offset || Offset <- offsets(Stream), Offset >= Goal ]),
                         2 * Copies > length(mqctl_queues:members(Stream)) orelse
                         mqctl_errors:fail("too many stream members are still catching up"),
                         ok
                 end,
    mqctl_errors:retry(HaveCopies, 120).


offsets(Stream) ->
    [ Offset
      || {Offset, _Time} <- maps:values(osiris_writer:query_replication_state(leader(Stream))) ].


restart_broker() ->
    Local = [ Queue
              || Queue <- mqctl_queues:all(),
                 mqctl_queues:type(Queue) =/= other,
                 amqqueue:qnode(Queue) =:= node() ],
    Classic = [ Queue || Queue <- Local, mqctl_queues:type(Queue) =:= classic ],

    %% RabbitMQ 3.10 won't boot if a queue's files are damaged.
    lists:all(fun(Queue) -> is_alive(Queue) end, Classic) orelse
    mqctl_errors:fail("a classic queue on the broker is down and may keep it from booting"),
    lists:all(fun(Queue) -> is_stored(Queue) end, Classic) orelse
    mqctl_errors:fail("a restart would lose transient messages"),

    [ mqctl_errors:tolerate(fun() -> mqctl_versions:transfer_stream(Stream, Successor) end)
      || Stream <- Local,
         mqctl_queues:type(Stream) =:= stream,
         [Successor | _] <- [[ Broker
                               || Broker <- mqctl_versions:member_brokers(Stream),
                                  lists:member(Broker, nodes()) ]] ],
    ok = rabbit:stop(),
    ok = rabbit:start().


is_stored(Queue) ->
    [{_, All}, {_, Persistent}] =
        rabbit_amqqueue:info(mqctl_queues:current(Queue), [messages, messages_persistent]),
    All =:= Persistent.


is_alive(Queue) ->
    Pid = leader(Queue),
    is_pid(Pid) andalso rpc:call(node(Pid), erlang, is_process_alive, [Pid], 5000) =:= true andalso
    (mqctl_queues:type(Queue) =/= stream orelse mqctl_queues:has_opened_files(Pid)).


runs_here(quorum, Queue) ->
    is_pid(whereis(element(1, amqqueue:get_pid(Queue))));
runs_here(stream, Queue) ->
    Name = amqqueue:get_name(Queue),
    Members = osiris_counters:overview(),
    is_map_key({osiris_writer, Name}, Members) orelse is_map_key({osiris_replica, Name}, Members).


server(Queue, #{broker := Broker}) ->
    {element(1, amqqueue:get_pid(Queue)), Broker}.


leader(Queue) ->
    amqqueue:get_pid(mqctl_queues:current(Queue)).


eventually(Condition, #{deadline := Deadline} = Job) ->
    Condition() orelse
    (erlang:monotonic_time(second) < Deadline andalso
     timer:sleep(250) =:= ok andalso eventually(Condition, Job)).
