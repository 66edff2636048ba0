%% Repairs queues and virtual hosts. Each repair tests again that it is needed. Only those that empty something lose messages.
-module(mqctl_repair).

-export([repair/1]).


%% Runs in `broker`, unless that broker is lost. `names` has virtual hosts, or pairs of virtual host and queue. Returns what
%% could not be repaired.
-spec repair(map()) -> [#{name := binary(), reason := binary()}].
repair(#{<<"repair">> := Repair, <<"broker">> := Broker, <<"names">> := Names}) ->
    mqctl_members:lock(),

    %% Members need a moment to start, and to elect a leader. All queues share this time.
    Job = #{broker => binary_to_atom(Broker, utf8), deadline => erlang:monotonic_time(second) + 20},
    repair(binary_to_atom(Repair, utf8), maps:from_list([ {Name, true} || Name <- Names ]), Job).


repair(start_vhosts, Wanted, _Job) ->
    repair_vhosts(Wanted, fun(Vhost) -> start_vhost(Vhost) end);
repair(empty_vhosts, Wanted, _Job) ->
    repair_vhosts(Wanted, fun(Vhost) -> rabbit_vhost_sup_sup:is_vhost_alive(Vhost) orelse empty_vhost(Vhost) end);
repair(end_maintenance, _Wanted, _Job) ->
    attempt(node(), fun() -> ok = rabbit_maintenance:revive() end);
repair(open_listeners, _Wanted, _Job) ->
    %% Only a start creates a listener that was stopped, instead of suspended.
    [ catch ranch:resume_listener(Listener) || {Listener, _} <- ranch_server:get_listener_sups() ],
    attempt(node(), fun() -> mqctl_health:closed_ports() =:= [] orelse restart_broker() end);
repair(start_khepri, _Wanted, _Job) ->
    attempt(node(), fun() -> mqctl_health:raft_role(rabbitmq_metadata) =/= down orelse restart_broker() end);
repair(reload_mnesia, _Wanted, _Job) ->
    attempt(node(), fun() -> mqctl_health:unknown_queues() =:= 0 orelse restart_broker() end);
repair(start_coordinator, _Wanted, _Job) ->
    attempt(node(), fun() -> mqctl_members:restore_stream_coordinator() end);
repair(restart_broker, _Wanted, _Job) ->
    attempt(node(), fun() -> is_pid(whereis(ra_log_wal)) orelse restart_broker() end);
repair(Repair, Wanted, #{broker := Broker} = Job) ->
    Repair =:= delete andalso lists:member(Broker, nodes()) andalso mqctl_errors:fail("the broker runs again"),
    lists:append([ attempt(Name, fun() -> repair_queue(Repair, mqctl_queues:type(Queue), Queue, Job) end)
                   || Queue <- mqctl_queues:shared(), [_, Name] = Names <- [mqctl_queues:names(Queue)], is_map_key(Names, Wanted) ]).


repair_vhosts(Wanted, Repair) ->
    lists:append([ attempt(Name, fun() -> Repair(Vhost) end)
                   || Vhost <- rabbit_vhost:list_names(), Name <- [mqctl_text:from_bytes(Vhost)], is_map_key(Name, Wanted) ]).


attempt(Name, Repair) ->
    try Repair() of
        _ -> []
    catch
        _:Reason -> [#{name => Name, reason => mqctl_errors:cause(Reason)}]
    end.


start_vhost(Vhost) ->
    make_accessible(rabbit_vhost:msg_store_dir_path(Vhost)),
    case rabbit_vhost_sup_sup:start_vhost(Vhost) of
        {ok, _} -> ok;
        {error, {already_started, _}} -> ok;
        Error -> exit(Error)
    end.


repair_queue(start, classic, Queue, _Job) ->
    make_accessible(classic_folder(Queue)),
    is_alive(Queue) orelse start_classic_queue(Queue);
repair_queue(start, quorum, Queue, Job) ->
    [ make_accessible(Folder) || Folder <- quorum_folders(Queue) ],
    runs_here(quorum, Queue) orelse
    case ra:restart_server(quorum_queues, server(Queue, Job)) of
        ok -> ok;
        {error, name_not_registered} -> mqctl_errors:fail("the member has no data");
        Error -> exit(Error)
    end;
repair_queue(start, stream, _Queue, _Job) ->
    %% The coordinator starts the members of streams.
    [ catch ra:restart_server(coordination, {rabbit_stream_coordinator, Broker}) || Broker <- [node() | nodes()] ];
repair_queue(empty, classic, Queue, _Job) ->
    is_alive(Queue) orelse empty_classic_queue(Queue);
repair_queue(empty, quorum, Queue, Job) ->
    mqctl_queues:members(Queue) =:= [node()] orelse mqctl_errors:fail("the queue has other members"),

    %% A member that was just started ends when it reaches the damage.
    soon(fun() -> not runs_here(quorum, Queue) orelse has_leader(quorum, Queue) end, Job),
    runs_here(quorum, Queue) orelse empty_quorum_queue(Queue, Job);
repair_queue(elect, quorum, Queue, Job) ->
    ra:trigger_election(server(Queue, Job));
repair_queue(elect, stream, Queue, Job) ->
    repair_queue(start, stream, Queue, Job),
    is_alive(Queue) orelse rabbit_stream_coordinator:restart_stream(Queue);
repair_queue(replace, Type, Queue, Job) ->
    %% Only the members of streams start in the background.
    Runs = runs_here(Type, Queue) orelse (Type =:= stream andalso soon(fun() -> runs_here(Type, Queue) end, Job)),
    [ repair_queue(Step, Type, Queue, Job) || not Runs, Step <- [delete, add] ];
repair_queue(delete, Type, Queue, #{broker := Broker} = Job) ->
    require_leader(Type, Queue, Job),
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    case Type of
        quorum -> mqctl_errors:retry(fun() -> rabbit_quorum_queue:delete_member(Vhost, Name, Broker) end, 20);
        stream -> mqctl_errors:retry(fun() -> mqctl_versions:delete_stream_member(Queue, Broker) end, 20)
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

    %% The coordinator accepts a new member at once, and the record of the stream lists it only after the election. Until
    %% then `require_copies` would count the old members, and let the next member be added too early.
    HasMember = fun() ->
                        case lists:member(Broker, mqctl_queues:members(Queue)) andalso is_alive(Queue) of
                            true ->
                                ok;
                            false ->
                                rabbit_stream_queue:add_replica(Vhost, Name, Broker),
                                mqctl_errors:fail("the stream did not get the member")
                        end
                end,
    mqctl_errors:retry(HasMember, 120).


empty_vhost(Vhost) ->
    set_aside(rabbit_vhost:msg_store_dir_path(Vhost)),
    start_vhost(Vhost).


empty_classic_queue(Queue) ->
    set_aside(classic_folder(Queue)),
    start_classic_queue(Queue).


%% Source: RabbitMQ, `rabbit_classic_queue_index_v2`.
classic_folder(Queue) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    <<Hash:128>> = erlang:md5([<<"queue">>, Vhost, Name]),
    filename:join([rabbit_vhost:msg_store_dir_path(Vhost), "queues", integer_to_list(Hash, 36)]).


%% The folder of this broker's member, if it has one.
quorum_folders(Queue) ->
    {Name, _} = amqqueue:get_pid(Queue),
    [ ra_env:server_data_dir(quorum_queues, Id) || Id <- [ra_directory:uid_of(quorum_queues, Name)], Id =/= undefined ].


%% RabbitMQ starts a member that it does not find as a new one.
empty_quorum_queue(Queue, Job) ->
    Server = server(Queue, Job),
    [ set_aside(Folder) || Folder <- quorum_folders(Queue) ],
    ra:force_delete_server(quorum_queues, Server),

    {resource, Vhost, queue, _} = amqqueue:get_name(Queue),
    rabbit_quorum_queue:recover(Vhost, [mqctl_versions:renew_member_id(Queue)]),
    ra:trigger_election(Server).


%% Lets the owner read and write all below a path. Fails for a file of another owner: it is not damaged, and must stay.
make_accessible(Path) ->
    case file:read_link_info(Path) of
        {ok, {file_info, _, Type, Access, _, _, _, Mode, _, _, _, _, _, _}} when Type =/= symlink ->
            Access =:= read_write orelse file:change_mode(Path, Mode bor 8#700) =:= ok orelse
            mqctl_errors:fail("the broker may not use ~ts; correct its owner, and nothing is lost", [Path]),
            [ make_accessible(filename:join(Path, Name)) || {ok, Names} <- [file:list_dir(Path)], Name <- Names ];
        _ ->
            ok
    end.


set_aside(Folder) ->
    make_accessible(Folder),
    Time = integer_to_list(erlang:system_time(second)),
    Copy = filename:join([filename:dirname(mqctl_versions:data_folder()), "mqctl-copy-of-damaged-files", Time, filename:basename(Folder)]),
    ok = filelib:ensure_dir(Copy),
    case file:rename(Folder, Copy) of
        ok -> ok;
        {error, enoent} -> ok
    end.


%% The same calls as in the boot of a broker after a crash: the queue checks its files.
start_classic_queue(Queue) ->
    Pid = mqctl_versions:start_queue_process(Queue),
    {new, _} = gen_server2:call(Pid, {init, {self(), non_clean_shutdown}}, infinity),
    Pid ! {self(), go}.


%% RabbitMQ changes the members in the record of a queue even if the queue has no majority to agree.
require_leader(Type, Queue, Job) ->
    soon(fun() -> has_leader(Type, Queue) end, Job) orelse mqctl_errors:fail("the queue has no leader with a majority").


has_leader(quorum, Queue) -> element(1, ra:consistent_query(leader(Queue), {erlang, is_tuple, []}, 1000)) =:= ok;
has_leader(stream, Queue) -> is_alive(Queue).


%% A stream elects a leader after each change, and a majority of empty members would empty it (seen on 4.3.6).
require_copies(Stream) ->
    Goal = lists:max(offsets(Stream)),
    HaveCopies = fun() ->
                         Copies = length([ Offset || Offset <- offsets(Stream), Offset >= Goal ]),
                         2 * Copies > length(mqctl_queues:members(Stream)) orelse
                         mqctl_errors:fail("most members of the stream still copy its messages"),
                         ok
                 end,
    mqctl_errors:retry(HaveCopies, 120).


offsets(Stream) ->
    [ Offset || {Offset, _Time} <- maps:values(osiris_writer:query_replication_state(leader(Stream))) ].


restart_broker() ->
    Local = [ Queue || Queue <- mqctl_queues:all(), mqctl_queues:type(Queue) =/= other, amqqueue:qnode(Queue) =:= node() ],
    Classic = [ Queue || Queue <- Local, mqctl_queues:type(Queue) =:= classic ],

    %% RabbitMQ 3.10 does not boot with a queue whose files are damaged.
    lists:all(fun(Queue) -> is_alive(Queue) end, Classic) orelse
    mqctl_errors:fail("a classic queue of the broker is down, and may keep it from booting"),
    lists:all(fun(Queue) -> is_stored(Queue) end, Classic) orelse
    mqctl_errors:fail("a restart would lose messages that are not persistent"),

    [ catch rabbit_stream_queue:transfer_leadership(Stream, Successor)
      || Stream <- Local,
         mqctl_queues:type(Stream) =:= stream,
         [Successor | _] <- [[ Broker || Broker <- mqctl_versions:member_brokers(Stream), lists:member(Broker, nodes()) ]] ],
    ok = rabbit:stop(),
    ok = rabbit:start().


is_stored(Queue) ->
    [{_, All}, {_, Persistent}] = rabbit_amqqueue:info(current(Queue), [messages, messages_persistent]),
    All =:= Persistent.


is_alive(Queue) ->
    Pid = leader(Queue),
    is_pid(Pid) andalso rpc:call(node(Pid), erlang, is_process_alive, [Pid], 5000) =:= true.


runs_here(quorum, Queue) ->
    is_pid(whereis(element(1, amqqueue:get_pid(Queue))));
runs_here(stream, Queue) ->
    Name = amqqueue:get_name(Queue),
    Members = osiris_counters:overview(),
    is_map_key({osiris_writer, Name}, Members) orelse is_map_key({osiris_replica, Name}, Members).


server(Queue, #{broker := Broker}) ->
    {element(1, amqqueue:get_pid(Queue)), Broker}.


leader(Queue) ->
    amqqueue:get_pid(current(Queue)).


%% A queue that failed to recover has only its durable record.
current(Queue) ->
    case rabbit_amqqueue:lookup(amqqueue:get_name(Queue)) of
        {ok, Current} -> Current;
        _ -> Queue
    end.


soon(Holds, #{deadline := Deadline} = Job) ->
    Holds() orelse (erlang:monotonic_time(second) < Deadline andalso timer:sleep(250) =:= ok andalso soon(Holds, Job)).
