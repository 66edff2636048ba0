%% The broker side of backup and restore.
-module(mqctl_backup).

-export([describe/1, count/1, arm_watchdog/1, disconnect/1, stop/1, start/1, await_leaders/1]).


%% Where the data is stored, and what a restore needs to know about it.
-spec describe(map()) -> map().
describe(#{<<"mount">> := Mount}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Dir = mqctl_versions:data_dir(),
    Others = [ Path
               || {Application, Key} <- [{ra, data_dir}, {ra, wal_data_dir}, {osiris, data_dir}],
                  {ok, Path} <- [application:get_env(Application, Key)] ],
    #{
      %% A string rather than an atom, so that the name is passed on unchanged.
      node => atom_to_binary(node()),
      version => list_to_binary(rabbit_misc:version()),
      khepri => mqctl_versions:uses_khepri() =:= true,
      dir => mqctl_paths:on_volume(path(Dir), Mount),
      configuredDir => path(Dir),
      flagsFile =>
          mqctl_paths:on_volume(path(rabbit_feature_flags:enabled_feature_flags_list_file()),
                                Mount),
      otherDirs => [ path(Path)
                     || Path <- Others,
                        not lists:prefix(filename:split(Dir), filename:split(Path)) ],
      bytes => mqctl_files:dir_size(Dir),
      vhostDirs => mqctl_errors:if_known(vhostDirs, fun() -> mqctl_holds:dirs() end, #{}),
      diskLimit => rabbit_disk_monitor:get_disk_free_limit(),
      links =>
          [ #{plugin => Plugin, name => mqctl_text:from_bytes(proplists:get_value(name, Parameter))}
            || {Component, Plugin} <- [{<<"shovel">>, shovel},
                                       {<<"federation-upstream">>, federation}],
               Parameter <- rabbit_runtime_parameters:list_component(Component) ]
     }.


path(Path) ->
    unicode:characters_to_binary(filename:absname(Path)).


%% Message counts for every queue in the cluster, plus whatever could explain a later difference.
%% Fails if a queue doesn't respond.
-spec count(map()) -> map().
count(_Input) ->
    Earlier = deliveries(mqctl_activity:removals()),
    timer:sleep(500),
    Later = deliveries(mqctl_activity:removals()),

    Shared = mqctl_queues:shared(),
    Queues = [ {Queue, mqctl_queues:settings(Queue)} || Queue <- Shared ],

    %% Temporary targets vanish with their broker, so they can't show what they received.
    Permanent = [ Queue || Queue <- Shared, not mqctl_queue_facts:is_temporary(Queue) ],
    Routes = mqctl_queue_facts:routes(Queues, Permanent),
    Rows = count_queues(Queues, Routes),

    %% This comes last, so that it includes everything that has affected the counts.
    Samples = mqctl_activity:removals(),
    Delivered = deliveries(Samples),
    #{
      queues => [ Row#{
                    delivered => maps:get(Id, Delivered, 0),
                    deliveredPerSecond =>
                        2 * max(maps:get(Id, Later, 0) - maps:get(Id, Earlier, 0), 0)
                   }
                  || #{vhost := Vhost, name := Name} = Row <- Rows, Id <- [{Vhost, Name}] ],
      routes => Routes,
      version => list_to_binary(rabbit_misc:version()),
      time => os:system_time(millisecond),
      uptime => element(1, erlang:statistics(wall_clock)),
      delivered => lists:sum([ Count || #{delivered := Count} <- Samples ]),
      discarded => lists:sum([ Count
                               || #{expired := Groups} <- Samples,
                                  #{deadLettered := false, count := Count} <- Groups ]),
      memberDirs => [ [Broker, member_dirs(Broker)] || Broker <- mqctl_versions:running_members() ]
     }.


deliveries(Samples) ->
    Rows = [ Row
             || #{deliveries := #{vhosts := Vhosts, names := Names, counts := Counts}} <- Samples,
                Row <- lists:zip3(Vhosts, Names, Counts) ],
    lists:foldl(fun({Vhost, Name, Count}, Sums) ->
                        Sums#{{Vhost, Name} => Count + maps:get({Vhost, Name}, Sums, 0)}
                end,
                #{},
                Rows).


%% A dead letter that moves during the count could be counted twice or not at all, so queues on a
%% route are read twice. `messages` is the lower reading, which a backup can promise. `mostMessages`
%% is the higher one, which is the least that a restore has brought back.
count_queues(Queues, Routes) ->
    Targets = maps:from_list([ {[Vhost, Name], true}
                               || #{vhost := Vhost, targets := Names} <- maps:values(Routes),
                                  Name <- Names ]),
    IsOnRoute = fun({Queue, Settings}) ->
                        mqctl_queue_facts:route_start(Queue, Settings) =/= [] orelse
                        is_map_key(mqctl_queues:names(Queue), Targets)
                end,
    {OnRoute, Others} = lists:partition(IsOnRoute, Queues),

    Count = fun(Selected) ->
                    [ {Queue, Row}
                      || {Queue, Settings} <- Selected,
                         Row <- if_present(Queue, fun() -> count_queue(Queue, Settings) end) ]
            end,
    Once = [ Row || {_, Row} <- Count(Others) ],
    First = Count(OnRoute),
    timer:sleep(50),
    Once ++
    [ Both || {Queue, Row} <- First, Both <- if_present(Queue, fun() -> recount(Queue, Row) end) ].


if_present(Queue, Count) ->
    case mqctl_errors:or_null(fun() -> [Count()] end) of
        [Row] -> [Row];
        null ->
            Names = lists:map(fun amqqueue:get_name/1, mqctl_queues:all()),
            IsDeleted = not lists:member(amqqueue:get_name(Queue), Names),
            IsDeleted orelse
            mqctl_errors:fail("the queue `~ts` is not responding", [mqctl_queues:title(Queue)]),
            []
    end.


count_queue(Queue, Settings) ->
    #{ready := Ready, unacked := Unacked, consumers := Consumers} = mqctl_queues:counts(Queue),
    #{type := Type, members := Members} = Known =
        mqctl_queue_facts:describe(Queue, Settings, Consumers),
    Facts = Known#{
              identity => identity(Type, Queue, hd(Members)),
              unacked => Unacked,
              isFull => Type =/= stream andalso is_full(Queue, Settings)
             },

    %% The first message may arrive or leave during the count. Without its expiry, a restore would
    %% report it as missing.
    Earlier = hd([ mqctl_queue_facts:first_expiry(Queue, Facts) || Ready > 0 ] ++ [null]),
    case maps:merge(Facts, messages(Type, Queue)) of
        #{messages := Messages} = Row when Earlier =:= null, Messages > 0 ->
            Row#{firstExpiry => mqctl_queue_facts:first_expiry(Queue, Facts)};
        Row -> Row#{firstExpiry => Earlier}
    end.


recount(Queue, #{type := Type} = Row) ->
    #{mostMessages := Most} = Again = messages(Type, Queue),
    Persistent = fun(#{messages := Messages, transient := Transient}) -> Messages - Transient end,
    Lower =
        case Persistent(Again) < Persistent(Row) of
            true -> maps:merge(Row, Again);
            false -> Row
        end,
    Lower#{mostMessages := max(Most, map_get(mostMessages, Row))}.


%% Whether the queue is at its length limit, or within two average messages of its byte limit.
is_full(Queue, Settings) when is_map_key(<<"max-length">>, Settings);
                              is_map_key(<<"max-length-bytes">>, Settings) ->
    #{length := Length, bytes := Bytes} = mqctl_messages:depth(Queue),
    Length >= maps:get(<<"max-length">>, Settings, infinity) orelse
    Bytes + 2 * (Bytes div max(Length, 1)) > maps:get(<<"max-length-bytes">>, Settings, infinity);
is_full(_Queue, _Settings) ->
    false.


identity(classic, _Queue, _Member) ->
    <<>>;
identity(quorum, Queue, Member) ->
    erpc:call(
      Member, ra_directory, uid_of, [quorum_queues, element(1, amqqueue:get_pid(Queue))], 5000);
identity(stream, Queue, _Member) ->
    iolist_to_binary(map_get(name, amqqueue:get_type_state(Queue))).


messages(classic, Queue) ->
    [{_, Messages}, {_, Persistent}] = rabbit_amqqueue:info(Queue, [messages, messages_persistent]),
    #{messages => Messages, mostMessages => Messages, transient => max(Messages - Persistent, 0)};
messages(quorum, Queue) ->
    %% An unconfirmed dead letter is still here, but may already be in its target too.
    {ok, {_, #{num_messages := Messages} = Overview}, _} =
        ra:local_query(amqqueue:get_pid(Queue), fun rabbit_fifo:overview/1),
    #{
      messages => Messages - maps:get(num_discard_checked_out, Overview, 0),
      mostMessages => Messages,
      transient => 0
     };
messages(stream, Queue) ->
    Counters = erpc:call(amqqueue:qnode(Queue), osiris_counters, overview, [], 5000),
    #{offset := Last, first_offset := First} =
        map_get({osiris_writer, amqqueue:get_name(Queue)}, Counters),
    Messages = max(Last + 1 - max(First, 0), 0),
    #{messages => Messages, mostMessages => Messages, transient => 0, firstOffset => max(First, 0)}.


member_dirs(Broker) ->
    Dirs = mqctl_errors:if_known(memberDirs, fun() -> mqctl_raft_members:dirs(Broker) end, []),
    [ path(Dir) || Dir <- Dirs ].


%% Undoes `disconnect`, `stop` and any `holds` if mqctl goes silent for this many `seconds`.
-spec arm_watchdog(map()) -> ok.
arm_watchdog(#{<<"id">> := Id, <<"seconds">> := Seconds, <<"holds">> := Holds}) ->
    Start = {start, fun() -> start(#{<<"seconds">> => 3}) end},
    Release = {release, fun() -> mqctl_holds:release(Holds) end},
    mqctl_watchdog:arm(backup, Id, Seconds, [Start | [ Release || Holds =/= null ]]).


%% Closes the client ports and all client connections until `start` is called.
-spec disconnect(map()) -> ok.
disconnect(_Input) ->
    mqctl_watchdog:lock(),
    rabbit_maintenance:suspend_all_client_listeners(),
    rabbit_maintenance:close_all_client_connections(),
    ok.


%% Like `rabbitmqctl stop_app`. Afterward, none of the broker's files are open.
-spec stop(map()) -> ok.
stop(#{<<"watchdog">> := Id}) ->
    mqctl_watchdog:lock(),

    %% Clients may have come back since the count, and nothing would start the broker again.
    Id =:= null orelse mqctl_watchdog:renew(#{<<"id">> => Id}) orelse
    mqctl_errors:fail("the broker restarted or gave up waiting for mqctl"),

    ok = rabbit:stop(),
    Writers = [ Name
                || Name <- [ra_log_wal, ra_coordination_log_wal, osiris_sup, mnesia_sup],
                   is_pid(whereis(Name)) ],
    Writers =:= [] orelse mqctl_errors:fail("some RabbitMQ processes did not stop: ~0p", [Writers]),
    ok.


%% Undoes `stop` and `disconnect`. Fails if the broker isn't running within `seconds`, but lets it
%% keep booting.
-spec start(map()) -> ok.
start(#{<<"seconds">> := Seconds}) ->
    mqctl_watchdog:lock(),
    mqctl_health:is_stopped() andalso spawn(rabbit, start, []),
    IsRunning = fun() -> ready = rabbit_boot_state:get(), ok end,
    mqctl_errors:tolerate(fun() -> mqctl_errors:retry(IsRunning, 4 * Seconds) end) =:= ok orelse
    mqctl_errors:fail("the broker is not running"),

    IsDisconnected = mqctl_health:closed_ports() =/= [] andalso
        not rabbit_maintenance:is_being_drained_local_read(node()),
    IsDisconnected andalso rabbit_maintenance:resume_all_client_listeners(),
    mqctl_watchdog:done(backup, start, [node()]).


%% Fails unless `size` brokers are running and everything with a majority among them has a leader.
-spec await_leaders(map()) -> ok.
await_leaders(#{<<"size">> := Size}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    #{brokers := Brokers, running := Running, queues := Listed} =
        mqctl_queues:report(impaired, false),
    length(Running) >= Size orelse
    mqctl_errors:fail("only ~b of ~b brokers running", [length(Running), Size]),

    %% Only streams start without their virtual host.
    Held = mqctl_text:all_from_bytes(mqctl_holds:held()),
    Impaired = [ Queue
                 || #{type := Type, vhost := Vhost} = Queue <- Listed,
                    Type =:= stream orelse not lists:member(Vhost, Held) ],

    Quorum = [ {lookup(Queue), Members -- Online}
               || #{type := quorum, members := Members, online := Online} = Queue <- Impaired ],
    [ mqctl_errors:if_known(fun() -> drop_stale_members(Broker, Quorum) end, ok)
      || Broker <- Running ],

    %% A stream needs its coordinator, which has a member on each broker.
    HasMajority = fun(Members) -> 2 * length(Members -- Running) < length(Members) end,
    Waiting = [ Queue
                || #{type := Type, leader := null, members := Members} = Queue <- Impaired,
                   HasMajority(Members),
                   Type =/= stream orelse HasMajority(Brokers) ],

    [ call_election(Queue) || #{type := quorum} = Queue <- Waiting ],
    Waiting =:= [] orelse
    mqctl_errors:fail("the queue `~ts` has no leader", [map_get(name, hd(Waiting))]),
    ok.


%% If a queue was created after all of its members were copied, they start empty, and none of them
%% calls an election.
call_election(#{online := Online} = Queue) ->
    [ mqctl_errors:tolerate(
        fun() -> ra:trigger_election({element(1, amqqueue:get_pid(lookup(Queue))), Broker}) end)
      || Broker <- lists:sublist(Online, 1) ].


%% A restore skips the directory of a queue that was deleted during the backup, but its member stays
%% registered. RabbitMQ 3.10 then won't start a member for a queue with the same name. Takes the
%% impaired queues, each with the brokers whose member is down.
drop_stale_members(Broker, Impaired) ->
    Ids = [ list_to_binary(filename:basename(Dir)) || Dir <- mqctl_raft_members:dirs(Broker) ],
    Running = erpc:call(Broker, erlang, registered, [], 5000),
    Stale = [ Name
              || {Name, Id} <- mqctl_raft_members:registered(Broker),
                 not lists:member(Id, Ids),
                 not lists:member(Name, Running) ],

    [ mqctl_raft_members:unregister(Broker, Name) || Name <- Stale ],
    [ erpc:call(Broker, rabbit_quorum_queue, recover, [amqqueue:get_vhost(Queue), [Queue]], 10000)
      || {Queue, Down} <- Impaired,
         lists:member(Broker, Down),
         lists:member(element(1, amqqueue:get_pid(Queue)), Stale) ].


lookup(#{vhost := Vhost, name := Name}) ->
    mqctl_messages:lookup(#{<<"vhost">> => Vhost, <<"name">> => Name}).
