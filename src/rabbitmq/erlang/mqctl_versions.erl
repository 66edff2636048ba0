%% Compatibility shims for RabbitMQ 3.10 to 4.3, except for message handling. Each function tries
%% the newer call first.
-module(mqctl_versions).

-export([members/0, members_known_to/1, running_members/0, uses_khepri/0, data_dir/0, forget/2, join/1]).
-export([queues/0, durable_queues/0, member_brokers/1, mirrors/1, renew_member_id/1, start_queue_process/1, add_voter/3, delete_stream_member/2]).
-export([can_shrink_raft_cluster/0, register_projections/0, setting_aliases/1]).


-spec members() -> [node()].
members() ->
    try
        rabbit_nodes:list_members()
    catch
        error:undef -> rabbit_nodes:all()
    end.


-spec members_known_to(node()) -> [node()].
members_known_to(Broker) ->
    try
        erpc:call(Broker, rabbit_nodes, list_members, [], 20000)
    catch
        error:{exception, undef, _} -> erpc:call(Broker, rabbit_nodes, all, [], 20000)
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
    mqctl_errors:or_null(fun rabbit_khepri:is_enabled/0).


-spec data_dir() -> file:filename().
data_dir() ->
    try
        rabbit:data_dir()
    catch
        error:undef -> rabbit_mnesia:dir()
    end.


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
        error:{exception, undef, _} -> erpc:call(Peer, rabbit_mnesia, forget_cluster_node, [Broker, false], 60000)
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
    try
        rabbit_db_queue:get_all_durable()
    catch
        error:undef -> ets:tab2list(rabbit_durable_queue)
    end.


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
            Renewed = State#{nodes := Identifiers#{node() => ra:new_uid(atom_to_binary(Server, utf8))}},
            rabbit_amqqueue:update(amqqueue:get_name(Queue), fun(Current) -> amqqueue:set_type_state(Current, Renewed) end);
        _ ->
            Queue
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


-spec can_shrink_raft_cluster() -> boolean().
can_shrink_raft_cluster() ->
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
    try
        [ {Alias, cuttlefish_mapping:variable(Mapping)} || Mapping <- Mappings, Alias <- cuttlefish_mapping:aliases(Mapping) ]
    catch
        error:undef -> []
    end.
