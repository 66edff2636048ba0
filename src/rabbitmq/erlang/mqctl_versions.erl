%% Compatibility shims for RabbitMQ 3.8 to 4.4, except for message handling.
%%
%% A shim may fall back from one function to another, because it still fails if both are missing.
%% Any other fallback must check the version, or it would hide a later removal.
-module(mqctl_versions).

-export([since/4,
         series/1,
         members/0,
         members_known_to/1,
         running_members/0,
         uses_khepri/0,
         disabled_flags/0,
         data_dir/0, data_dir/1,
         forget/2,
         join/1]).
-export([queues/0,
         durable_queues/0, durable_queues/1,
         member_brokers/1,
         mirrors/1,
         renew_member_id/1,
         start_queue_process/1,
         add_voter/3,
         delete_stream_member/2]).
-export([can_shrink_raft_cluster/0,
         record_members/2,
         deletion_key/1,
         register_projections/0,
         setting_aliases/1,
         sessions/1,
         global_counters/1,
         stream_counters/1]).
-export([write_ahead_log/0,
         quorum_dir/1,
         member_ids/1,
         member_dirs/1,
         restart_member/1,
         force_delete_member/1,
         recover_member/1,
         add_user/4,
         transfer_stream/2]).


%% Returns `New()`, or `Old()` if the broker lacks a function because it predates this series.
-spec since({integer(), integer()}, node(), fun(() -> Value), fun(() -> Value)) -> Value.
since(Series, Broker, New, Old) ->
    try
        New()
    catch
        error:Reason:Stack when Reason =:= undef; element(2, Reason) =:= undef ->
            series(Broker) < Series orelse erlang:raise(error, Reason, Stack),
            Old()
    end.


-spec series(node()) -> {integer(), integer()}.
series(Broker) ->
    {ok, [Major, Minor], _Rest} =
        io_lib:fread("~d.~d", erpc:call(Broker, rabbit_misc, version, [], 3000)),
    {Major, Minor}.


-spec members() -> [node()].
members() ->
    try
        rabbit_nodes:list_members()
    catch
        error:undef -> rabbit_mnesia:cluster_nodes(all)
    end.


-spec members_known_to(node()) -> [node()].
members_known_to(Broker) ->
    try
        erpc:call(Broker, rabbit_nodes, list_members, [], 20000)
    catch
        error:{exception, undef, _} -> erpc:call(Broker, rabbit_mnesia, cluster_nodes, [all], 20000)
    end.


-spec running_members() -> [node()].
running_members() ->
    try
        rabbit_nodes:list_running()
    catch
        error:undef -> rabbit_nodes:all_running()
    end.


%% Returns `null` if this version predates Khepri, or the broker can't tell.
-spec uses_khepri() -> boolean() | null.
uses_khepri() ->
    Ask = fun() -> not mqctl_khepri_migration:is_stuck() andalso rabbit_khepri:is_enabled() end,
    mqctl_errors:or_null(fun() -> since({3, 13}, node(), Ask, fun() -> null end) end).


-spec disabled_flags() -> [atom()].
disabled_flags() ->
    case uses_khepri() =:= false andalso mqctl_khepri_migration:is_stuck() of
        true -> [khepri_db];
        false -> lists:sort(maps:keys(rabbit_feature_flags:list(disabled, stable)))
    end.


-spec data_dir() -> file:filename().
data_dir() ->
    data_dir(node()).


-spec data_dir(node()) -> file:filename().
data_dir(Broker) ->
    since({3, 12},
          Broker,
          fun() -> erpc:call(Broker, rabbit, data_dir, []) end,
          fun() -> erpc:call(Broker, rabbit_mnesia, dir, []) end).


-spec join(node()) -> term().
join(Peer) ->
    try
        rabbit_db_cluster:join(Peer, disc)
    catch
        error:undef -> rabbit_mnesia:join_cluster(Peer, disc)
    end.


-spec forget(node(), node()) -> term().
forget(Broker, Peer) ->
    try
        erpc:call(Peer, rabbit_db_cluster, forget_member, [Broker, false], 60000)
    catch
        error:{exception, undef, _} ->
            erpc:call(Peer, rabbit_mnesia, forget_cluster_node, [Broker, false], 60000)
    end.


%% In newer versions, `rabbit_amqqueue:list` checks which brokers are running, and waits 10 seconds
%% for an unreachable one.
-spec queues() -> [tuple()].
queues() ->
    try
        rabbit_db_queue:get_all()
    catch
        error:undef -> rabbit_amqqueue:list()
    end.


-spec durable_queues() -> [tuple()].
durable_queues() ->
    since({3, 12},
          node(),
          fun rabbit_db_queue:get_all_durable/0,
          fun() -> mqctl_mnesia:durable_queues() end).


-spec durable_queues(module()) -> [tuple()].
durable_queues(Type) ->
    since({3, 12},
          node(),
          fun() -> rabbit_db_queue:get_all_durable_by_type(Type) end,
          fun() -> mqctl_mnesia:durable_queues(Type) end).


%% The brokers listed in the record of a quorum queue or stream.
-spec member_brokers(tuple()) -> [node()].
member_brokers(Queue) ->
    case amqqueue:get_type_state(Queue) of
        #{nodes := Identifiers} when is_map(Identifiers) -> maps:keys(Identifiers);
        #{nodes := Brokers} -> Brokers
    end.


%% For each of these queues, the mirrors that could take over. Only RabbitMQ 3 has any.
-spec mirrors([tuple()]) -> [term()].
mirrors(Queues) ->
    case rabbit_misc:version() of
        "3." ++ _ -> lists:map(fun amqqueue:get_sync_slave_pids/1, Queues);
        _ -> lists:duplicate(length(Queues), [])
    end.


%% RabbitMQ 4.3 keeps member IDs in the quorum queue record, while earlier versions generate one for
%% each new member. An empty member needs a new ID, because the write-ahead log still remembers the
%% old one's position.
-spec renew_member_id(tuple()) -> tuple().
renew_member_id(Queue) ->
    case amqqueue:get_type_state(Queue) of
        #{nodes := Identifiers} = State when is_map(Identifiers) ->
            {Server, _} = amqqueue:get_pid(Queue),
            Renewed =
                State#{nodes := Identifiers#{node() => ra:new_uid(atom_to_binary(Server, utf8))}},
            rabbit_amqqueue:update(amqqueue:get_name(Queue),
                                   fun(Current) -> amqqueue:set_type_state(Current, Renewed) end);
        _ ->
            Queue
    end.


%% Reduces the members in a quorum queue's record to these brokers. The recorded leader has to be
%% one of them, because RabbitMQ 3.8 deletes the queue when it forgets that broker.
-spec record_members(tuple(), [node()]) -> term().
record_members(Queue, Brokers) ->
    Reduce = fun(Identifiers) when is_map(Identifiers) -> maps:with(Brokers, Identifiers);
                (_List) ->
                     Brokers
             end,
    Change = fun(Current) ->
                     {Name, Leader} = amqqueue:get_pid(Current),
                     Successor = hd([ Leader || lists:member(Leader, Brokers) ] ++ Brokers),
                     State = maps:update_with(nodes, Reduce, amqqueue:get_type_state(Current)),
                     amqqueue:set_pid(amqqueue:set_type_state(Current, State), {Name, Successor})
             end,
    Update = fun() -> rabbit_amqqueue:update(amqqueue:get_name(Queue), Change) end,
    case series(node()) >= {3, 12} of
        true -> Update();
        false -> {atomic, _} = mnesia:sync_transaction(Update)
    end.


%% What `rabbit_amqqueue:internal_delete` takes.
-spec deletion_key(tuple()) -> tuple().
deletion_key(Queue) ->
    case series(node()) >= {3, 12} of
        true -> Queue;
        false -> amqqueue:get_name(Queue)
    end.


-spec start_queue_process(tuple()) -> pid().
start_queue_process(Queue) ->
    try
        rabbit_amqqueue_sup_sup:start_queue_process(node(), Queue)
    catch
        error:undef -> rabbit_amqqueue_sup_sup:start_queue_process(node(), Queue, recovery)
    end.


%% Since 3.13, a new quorum queue member starts out without a vote, unless it's added as a voter.
-spec add_voter(binary(), binary(), node()) -> term().
add_voter(Vhost, Name, Broker) ->
    try
        rabbit_quorum_queue:add_member(Vhost, Name, Broker, voter, 20000)
    catch
        error:undef -> rabbit_quorum_queue:add_member(Vhost, Name, Broker, 20000)
    end.


%% RabbitMQ 3.10 refuses this for a stopped broker, but its stream coordinator does not.
-spec delete_stream_member(tuple(), node()) -> term().
delete_stream_member(Stream, Broker) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Stream),
    case rabbit_stream_queue:delete_replica(Vhost, Name, Broker) of
        {error, node_not_running} ->
            #{name := Id} = amqqueue:get_type_state(Stream),
            element(2, rabbit_stream_coordinator:delete_replica(Id, Broker));
        Result ->
            Result
    end.


%% In older versions, a stream elects a new leader only once the old one has stopped.
-spec transfer_stream(tuple(), node()) -> term().
transfer_stream(Stream, Successor) ->
    since({3, 12},
          node(),
          fun() -> rabbit_stream_queue:transfer_leadership(Stream, Successor) end,
          fun() -> ok end).


-spec can_shrink_raft_cluster() -> boolean().
can_shrink_raft_cluster() ->
    series(node()) >= {3, 12} orelse
    erlang:function_exported(ra_server_proc, force_shrink_members_to_current_member, 1).


%% RabbitMQ 4.0 and 4.1 may register their projections only in a new store. All other versions do it
%% on every boot, and don't export the function.
-spec register_projections() -> ok | {error, term()}.
register_projections() ->
    case rabbit_misc:version() of
        "4.0." ++ _ -> rabbit_khepri:register_projections();
        "4.1." ++ _ -> rabbit_khepri:register_projections();
        _ -> ok
    end.


%% A renamed setting keeps its old name as an alias, such as `channel_max` in RabbitMQ 4.3.
-spec setting_aliases([tuple()]) -> [{Alias :: [string()], Name :: [string()]}].
setting_aliases(Mappings) ->
    Read = fun() ->
                   [ {Alias, cuttlefish_mapping:variable(Mapping)}
                     || Mapping <- Mappings, Alias <- cuttlefish_mapping:aliases(Mapping) ]
           end,
    since({4, 4}, node(), Read, fun() -> [] end).


%% The sessions of an AMQP 1.0 connection, which can list them since 4.1. `info` has no timeout of
%% its own. Don't use `rabbit_amqp_reader:info`: it crashes the connection in 4.3, and is gone in
%% 4.4.
-spec sessions(pid()) -> [pid()].
sessions(Connection) ->
    [ Session
      || series(node()) >= {4, 1},
         {session_pids, Sessions} <- erpc:call(node(),
                                               rabbit_reader,
                                               info,
                                               [Connection, [session_pids]],
                                               500),
         Session <- Sessions ].


%% Groups of message counters with their labels, which are a list before RabbitMQ 4.2.
-spec global_counters(node()) -> [{map(), map()}].
global_counters(Broker) ->
    Groups = since({3, 9},
                   Broker,
                   fun() -> erpc:call(Broker, rabbit_global_counters, overview, [], 2000) end,
                   fun() -> channel_totals(Broker) end),
    [ {maps:from_list(rabbit_data_coercion:to_proplist(Labels)), Values}
      || {Labels, Values} <- maps:to_list(Groups) ].


%% RabbitMQ 3.8 counts only per channel, and forgets a channel soon after it closes.
channel_totals(Broker) ->
    Sum = fun(Table, Column) ->
                  lists:sum(mqctl_metrics:select(Broker, Table, #{Column => '$1'}, [], '$1'))
          end,
    Deliveries = [got, got_without_ack, delivered, delivered_without_ack],
    Totals = #{
               messages_received_total => Sum(channel_exchange_metrics, published),
               messages_unroutable_dropped_total => Sum(channel_exchange_metrics, dropped),
               messages_delivered_total =>
                   lists:sum([ Sum(channel_queue_metrics, Column) || Column <- Deliveries ])
              },
    #{[{protocol, amqp091}] => Totals}.


-spec stream_counters(node()) -> map().
stream_counters(Broker) ->
    since({3, 9},
          Broker,
          fun() -> erpc:call(Broker, osiris_counters, overview, [], 3000) end,
          fun() -> #{} end).


%% RabbitMQ 3.8 has a single Raft system, so its functions don't take the name of one.
has_raft_systems() ->
    series(node()) >= {3, 9}.


-spec write_ahead_log() -> {Dir :: file:filename(), MaxBytes :: pos_integer()}.
write_ahead_log() ->
    case has_raft_systems() of
        true ->
            #{wal_data_dir := Dir, wal_max_size_bytes := Limit} = ra_system:fetch(quorum_queues),
            {Dir, Limit};
        false ->
            {ok, Limit} = application:get_env(ra, wal_max_size_bytes),
            {application:get_env(ra, wal_data_dir, ra_env:data_dir()), Limit}
    end.


-spec quorum_dir(node()) -> file:filename().
quorum_dir(Broker) ->
    case has_raft_systems() of
        true -> map_get(data_dir, erpc:call(Broker, ra_system, fetch, [quorum_queues], 5000));
        false -> erpc:call(Broker, ra_env, data_dir, [], 5000)
    end.


%% A member's ID is also the name of its directory.
-spec member_ids([atom()]) -> [binary() | undefined].
member_ids(Names) ->
    Systems = lists:duplicate(length(Names), quorum_queues),
    case has_raft_systems() of
        true -> lists:zipwith(fun ra_directory:uid_of/2, Systems, Names);
        false -> lists:map(fun ra_directory:uid_of/1, Names)
    end.


-spec member_dirs(atom()) -> [file:filename()].
member_dirs(Name) ->
    case has_raft_systems() of
        true ->
            [ ra_env:server_data_dir(quorum_queues, Id)
              || Id <- [ra_directory:uid_of(quorum_queues, Name)], Id =/= undefined ];
        false ->
            [ ra_env:server_data_dir(Id) || Id <- [ra_directory:uid_of(Name)], Id =/= undefined ]
    end.


-spec restart_member({atom(), node()}) -> term().
restart_member(Server) ->
    case has_raft_systems() of
        true -> ra:restart_server(quorum_queues, Server);
        false -> ra:restart_server(Server)
    end.


-spec force_delete_member({atom(), node()}) -> term().
force_delete_member(Server) ->
    case has_raft_systems() of
        true -> ra:force_delete_server(quorum_queues, Server);
        false -> ra:force_delete_server(Server)
    end.


-spec recover_member(tuple()) -> term().
recover_member(Queue) ->
    try
        rabbit_quorum_queue:recover(amqqueue:get_vhost(Queue), [Queue])
    catch
        error:undef -> rabbit_quorum_queue:recover([Queue])
    end.


%% The tags mark a user as ours, so they're set in the same step where RabbitMQ allows it.
-spec add_user(binary(), binary(), binary(), [atom()]) -> term().
add_user(Name, Password, By, Tags) ->
    try
        rabbit_auth_backend_internal:add_user(Name, Password, By, Tags)
    catch
        error:undef ->
            ok = rabbit_auth_backend_internal:add_user(Name, Password, By),
            rabbit_auth_backend_internal:set_tags(Name, Tags, By)
    end.
