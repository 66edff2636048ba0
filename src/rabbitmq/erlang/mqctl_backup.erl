%% What a backup and a restore ask of a broker.
-module(mqctl_backup).

-export([describe/1, count/1, disconnect/1, stop/1, start/1, await_leaders/1]).


%% Where the data lies, and what a restore must know about it.
-spec describe(map()) -> map().
describe(_Input) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Folder = mqctl_versions:data_folder(),
    Others = [ Path || {Application, Key} <- [{ra, data_dir}, {ra, wal_data_dir}, {osiris, data_dir}], {ok, Path} <- [application:get_env(Application, Key)] ],
    #{
      %% As text, so that the name stays as it is.
      node => atom_to_binary(node()),
      version => list_to_binary(rabbit_misc:version()),
      khepri => mqctl_versions:uses_khepri() =:= true,
      folder => path(Folder),
      flagsFile => path(rabbit_feature_flags:enabled_feature_flags_list_file()),
      otherFolders => [ path(Path) || Path <- Others, not lists:prefix(filename:split(Folder), filename:split(Path)) ],
      bytes => mqctl_files:folder_size(Folder),
      diskLimit => rabbit_disk_monitor:get_disk_free_limit(),
      links => [ #{plugin => Plugin, name => mqctl_text:from_bytes(proplists:get_value(name, Parameter))}
                 || {Component, Plugin} <- [{<<"shovel">>, shovel}, {<<"federation-upstream">>, federation}],
                    Parameter <- rabbit_runtime_parameters:list_component(Component) ]
     }.


path(Path) ->
    unicode:characters_to_binary(filename:absname(Path)).


%% The messages of all queues of the cluster. Fails if a queue does not answer.
-spec count(map()) -> map().
count(_Input) ->
    Brokers = mqctl_versions:running_members(),
    Delivered = total(messages_delivered_total, Brokers),
    timer:sleep(500),
    PerSecond = 2 * (total(messages_delivered_total, Brokers) - Delivered),

    Queues = lists:append([ count_if_present(Queue) || Queue <- mqctl_queues:shared() ]),
    #{
      queues => Queues,
      deliveredPerSecond => max(PerSecond, 0),
      delivered => total(messages_delivered_total, Brokers),
      expired => total(messages_dead_lettered_expired_total, Brokers),
      memberFolders => [ [Broker, member_folders(Broker)] || Broker <- Brokers ]
     }.


total(Counter, Brokers) ->
    lists:sum([ Value || Broker <- Brokers, #{Counter := Value} <- maps:values(erpc:call(Broker, rabbit_global_counters, overview, [], 5000)) ]).


count_if_present(Queue) ->
    try
        [count_queue(Queue)]
    catch
        _:_ ->
            IsDeleted = not lists:keymember(amqqueue:get_name(Queue), 2, mqctl_queues:all()),
            IsDeleted orelse mqctl_errors:fail("the queue `~ts` does not answer", [mqctl_queues:title(Queue)]),
            []
    end.


count_queue(Queue) ->
    [Vhost, Name] = mqctl_queues:names(Queue),
    Type = mqctl_queues:type(Queue),
    #{ready := Ready, unacked := Unacked, consumers := Consumers} = mqctl_queues:counts(Queue),
    Settings = mqctl_queues:settings(Queue),

    IsTemporary = amqqueue:is_auto_delete(Queue) orelse not amqqueue:is_durable(Queue) orelse maps:get(<<"expires">>, Settings, infinity) < 3600000,
    {Messages, Persistent} = messages(Type, Queue, Ready + Unacked),
    Members = members(Type, Queue),
    #{
      vhost => Vhost,
      name => Name,
      type => Type,
      members => Members,
      identity => identity(Type, Queue, hd(Members)),
      messages => Messages,
      transient => Messages - Persistent,
      unacked => Unacked,
      consumers => Consumers,
      isTemporary => IsTemporary,
      hasRetention => Type =:= stream andalso maps:with([<<"max-age">>, <<"max-length-bytes">>], Settings) =/= #{}
     }.


members(classic, Queue) -> [amqqueue:qnode(Queue)];
members(_Replicated, Queue) -> lists:sort(mqctl_versions:member_brokers(Queue)).


identity(classic, _Queue, _Member) ->
    <<>>;
identity(quorum, Queue, Member) ->
    erpc:call(Member, ra_directory, uid_of, [quorum_queues, element(1, amqqueue:get_pid(Queue))], 5000);
identity(stream, Queue, _Member) ->
    iolist_to_binary(map_get(name, amqqueue:get_type_state(Queue))).


%% All messages, and the persistent ones.
messages(classic, Queue, _Messages) ->
    [{_, Messages}, {_, Persistent}] = rabbit_amqqueue:info(Queue, [messages, messages_persistent]),
    {Messages, min(Persistent, Messages)};
messages(quorum, _Queue, Messages) ->
    {Messages, Messages};
messages(stream, Queue, _SomeSecondsAgo) ->
    Counters = erpc:call(amqqueue:qnode(Queue), osiris_counters, overview, [], 5000),
    #{offset := Last, first_offset := First} = map_get({osiris_writer, amqqueue:get_name(Queue)}, Counters),
    Messages = max(Last + 1 - max(First, 0), 0),
    {Messages, Messages}.


%% A member of a quorum queue has a folder with a name that is never used again.
member_folders(Broker) ->
    #{data_dir := Folder} = erpc:call(Broker, ra_system, fetch, [quorum_queues], 5000),
    Configurations = erpc:call(Broker, filelib, wildcard, ["*/config", Folder], 30000),
    [ path(filename:join(Folder, filename:dirname(File))) || File <- Configurations ].


%% Closes the ports for clients and all their connections, until `start`.
-spec disconnect(map()) -> ok.
disconnect(_Input) ->
    rabbit_maintenance:suspend_all_client_listeners(),
    rabbit_maintenance:close_all_client_connections(),
    ok.


%% As `rabbitmqctl stop_app`. Afterwards no process has a file of the broker open.
-spec stop(map()) -> ok.
stop(_Input) ->
    ok = rabbit:stop(),
    Writers = [ Name || Name <- [ra_log_wal, ra_coordination_log_wal, osiris_sup, mnesia_sup], is_pid(whereis(Name)) ],
    Writers =:= [] orelse mqctl_errors:fail("RabbitMQ has not stopped ~0p", [Writers]),
    ok.


%% Undoes `stop` and `disconnect`. Fails unless the broker runs within `seconds`; its start goes on.
-spec start(map()) -> ok.
start(#{<<"seconds">> := Seconds}) ->
    mqctl_health:is_stopped() andalso spawn(rabbit, start, []),
    IsRunning = fun() -> ready = rabbit_boot_state:get(), ok end,
    (catch mqctl_errors:retry(IsRunning, 4 * Seconds)) =:= ok orelse mqctl_errors:fail("the broker is not running"),

    IsDisconnected = mqctl_health:closed_ports() =/= [] andalso not rabbit_maintenance:is_being_drained_local_read(node()),
    IsDisconnected andalso rabbit_maintenance:resume_all_client_listeners(),
    ok.


%% Fails unless `size` brokers run, and everything that has a majority among them has a leader.
-spec await_leaders(map()) -> ok.
await_leaders(#{<<"size">> := Size}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    #{brokers := Brokers, running := Running, queues := Impaired} = mqctl_queues:report(impaired, false),
    length(Running) >= Size orelse mqctl_errors:fail("~b of ~b brokers run", [length(Running), Size]),

    [ drop_stale_names(Broker, Impaired) || Broker <- Running ],
    [ replace_stale_member(lookup(Queue), Broker)
      || #{type := quorum, members := Members, online := Online} = Queue <- Impaired, Broker <- Members -- Online, lists:member(Broker, Running) ],

    %% A stream needs its coordinator, which has a member on each broker.
    HasMajority = fun(Members) -> 2 * length(Members -- Running) < length(Members) end,
    Waiting = [ Queue
                || #{type := Type, leader := null, members := Members} = Queue <- Impaired,
                   HasMajority(Members),
                   Type =/= stream orelse HasMajority(Brokers) ],

    [ call_election(Queue) || #{type := quorum} = Queue <- Waiting ],
    Waiting =:= [] orelse mqctl_errors:fail("the queue `~ts` has no leader", [map_get(name, hd(Waiting))]),
    ok.


%% If a queue is younger than the copies of all its members, they start empty, and none of them calls an election.
call_election(#{online := Online} = Queue) ->
    [ catch ra:trigger_election({element(1, amqqueue:get_pid(lookup(Queue))), Broker}) || Broker <- lists:sublist(Online, 1) ].


%% A restore leaves out the folder of a queue that was deleted during the backup, but its name stays registered. In RabbitMQ 3.10, a
%% later queue of that name would lose its member on this broker. The names of `Impaired` queues are left to `replace_stale_member`.
drop_stale_names(Broker, Impaired) ->
    #{names := #{directory_rev := Registry}} = ra_system:fetch(quorum_queues),
    InUse = [ element(1, amqqueue:get_pid(lookup(Queue))) || #{type := quorum} = Queue <- Impaired ] ++ erpc:call(Broker, erlang, registered, [], 5000),
    Folders = lists:map(fun filename:basename/1, member_folders(Broker)),

    [ erpc:call(Broker, dets, delete, [Registry, Name], 5000)
      || {Name, Id} <- erpc:call(Broker, dets, match_object, [Registry, '_'], 5000), not lists:member(Name, InUse), not lists:member(Id, Folders) ].


%% A restore leaves out the folder of a queue's deleted predecessor. RabbitMQ 3.10 still has it registered, and starts no member.
replace_stale_member(Queue, Broker) ->
    Id = identity(quorum, Queue, Broker),
    case is_binary(Id) andalso not lists:member(Id, lists:map(fun filename:basename/1, member_folders(Broker))) of
        true ->
            %% Its `ra_directory:unregister_name` ignores a member that has not started.
            #{names := #{directory_rev := Registry}} = ra_system:fetch(quorum_queues),
            erpc:call(Broker, dets, delete, [Registry, element(1, amqqueue:get_pid(Queue))], 5000),
            erpc:call(Broker, rabbit_quorum_queue, recover, [amqqueue:get_vhost(Queue), [Queue]], 10000);
        false ->
            ok
    end.


lookup(#{vhost := Vhost, name := Name}) ->
    mqctl_messages:lookup(#{<<"vhost">> => Vhost, <<"name">> => Name}).
