%% Whether a broker is actually serving clients, and not just running.
-module(mqctl_health).

-export([serving/0,
         is_paused/0,
         is_stopped/0,
         peers/0,
         closed_ports/0,
         raft_role/1]).


-spec serving() -> map().
serving() ->
    #{
      inMaintenance =>
          mqctl_errors:optional(maintenanceMode,
                                fun() -> rabbit_maintenance:is_being_drained_local_read(node()) end,
                                false),
      amqpPorts => configured_ports(rabbit),
      closedPorts => mqctl_errors:optional(closedPorts, fun() -> closed_ports() end, []),
      loopbackPorts => mqctl_errors:optional(loopbackPorts, fun() -> loopback_ports() end, []),
      vhosts => length(rabbit_vhost:list_names()),
      recreation => mqctl_errors:or_null(fun() -> mqctl_recreation_record:describe() end),
      closedVhosts => mqctl_errors:optional(closedVhosts, fun() -> closed_vhosts() end, []),
      metadataStore => raft_role(rabbitmq_metadata),
      streamCoordinator => raft_role(rabbit_stream_coordinator),
      unknownQueues => mqctl_mnesia:unknown_queues(),
      damagedFiles => mqctl_errors:optional(damagedFiles, fun() -> mqctl_files:damaged() end, []),
      otherData => mqctl_errors:optional(otherData, fun() -> mqctl_unused:databases() end, [])
     }.


%% This process exists while a broker on the minority side is waiting for a partition to heal.
-spec is_paused() -> boolean().
is_paused() ->
    is_pid(whereis(rabbit_outside_app_process)).


%% Whether the Erlang VM is running without RabbitMQ and won't start it on its own, as after
%% `rabbitmqctl stop_app`.
-spec is_stopped() -> boolean().
is_stopped() ->
    {Boot, _} = init:get_status(),
    Boot =:= started andalso rabbit_boot_state:get() =:= stopped andalso not is_paused().


%% The members whose Erlang VM responds, and which of them share metadata with this broker.
%% RabbitMQ's own list waits 10 seconds for an unreachable member, and doesn't show that Mnesia
%% stays split after the network heals.
-spec peers() -> #{reachable := [node()], up := [node()]}.
peers() ->
    Members = lists:sort(mqctl_versions:members()),
    Ask = fun(Brokers) ->
                  lists:zip(Brokers, erpc:multicall(Brokers, rabbit, is_running, [], 3000))
          end,
    First = Ask(Members),

    %% A member that is still connected may only be busy.
    Slow = [ Broker || {Broker, {error, {erpc, timeout}}} <- First, lists:member(Broker, nodes()) ],
    Replies = lists:ukeymerge(1, Ask(Slow), First),
    Sharing =
        case mqctl_versions:uses_khepri() of
            true -> Members;
            _ -> mnesia:system_info(running_db_nodes)
        end,
    #{
      reachable => [ Broker || {Broker, {ok, _}} <- Replies ],
      up => [ Broker || {Broker, {ok, true}} <- Replies, lists:member(Broker, Sharing) ]
     }.


%% Client ports that are configured but not accepting connections. Probing them would add a log line
%% on every check.
-spec closed_ports() -> [inet:port_number()].
closed_ports() ->
    Running = [ Application || {Application, _, _} <- application:which_applications() ],
    Protocols = [ Application
                  || Application <- [rabbit, rabbitmq_mqtt, rabbitmq_stomp, rabbitmq_stream],
                     lists:member(Application, Running) ],
    %% A suspended listener has no port.
    Open = [ mqctl_errors:tolerate(fun() -> ranch:get_port(Listener) end)
             || {Listener, _} <- ranch_server:get_listener_sups() ],
    lists:usort(lists:flatmap(fun(Application) -> configured_ports(Application) end, Protocols)) --
    Open.


%% The ports that accept connections only from within the pod.
loopback_ports() ->
    Addresses =
        [ Address
          || {Listener, _} <- ranch_server:get_listener_sups(),
             {_, _} = Address <- [mqctl_errors:tolerate(fun() -> ranch:get_addr(Listener) end)] ],
    lists:usort([ Port || {Host, Port} <- Addresses, is_loopback(Host) ]) --
    [ Port || {Host, Port} <- Addresses, not is_loopback(Host) ].


is_loopback({127, _, _, _}) -> true;
is_loopback(Host) -> Host =:= {0, 0, 0, 0, 0, 0, 0, 1}.


%% Virtual hosts with a connection limit of zero.
closed_vhosts() ->
    [ mqctl_text:from_bytes(Vhost)
      || {Vhost, Limits} <- rabbit_vhost_limit:list(),
         {<<"max-connections">>, 0} <- rabbit_data_coercion:to_proplist(Limits) ].


configured_ports(Application) ->
    Listeners = application:get_env(Application, tcp_listeners, []) ++
        application:get_env(Application, ssl_listeners, []),
    [ Port || Listener <- Listeners, Port <- [port(Listener)], is_integer(Port), Port > 0 ].


port(WithAddress) when is_tuple(WithAddress) -> element(2, WithAddress);
port(Port) -> Port.


%% This broker's role in the named Raft cluster.
-spec raft_role(atom()) -> leader | follower | down.
raft_role(Name) ->
    case is_pid(whereis(Name)) andalso mqctl_raft_members:roles(node(), [Name]) of
        false -> down;
        #{Name := leader} -> leader;
        _ -> follower
    end.
