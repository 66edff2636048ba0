%% The broker side of restart and recovery. The broker may still be waiting for its peers.
-module(mqctl_cluster).

-export([evidence/1, await_safe_to_stop/1, force_load/1]).
-export([register_projections/1, write_to_khepri/1]).


%% What the broker knows about the last shutdown. Facts that are unavailable or don't apply to its
%% metadata store are `null`.
-spec evidence(map()) -> map().
evidence(_Input) ->
    Khepri = mqctl_versions:uses_khepri(),
    StoreFields =
        case Khepri of
            true -> [members, raft];
            _ -> [downs, up, tables]
        end,
    IsRunning = mqctl_errors:or_null(fun rabbit:is_running/0),
    Facts = [ {Field, read(Field, IsRunning)} || Field <- [version, stopped, fenced, raftSupport | StoreFields] ],
    maps:from_list([{khepri, Khepri}, {running, IsRunning} | Facts]).


%% A recovery draws conclusions from the `null`s of a broker that is down, so none of its facts are
%% optional.
read(Field, true) -> mqctl_errors:optional(Field, fun() -> read(Field, false) end, null);
read(Field, _NotRunning) -> mqctl_errors:or_null(fun() -> fact(Field) end).


fact(version) -> list_to_binary(rabbit_misc:version());
fact(stopped) -> mqctl_health:is_stopped();
fact(fenced) -> mqctl_fence:fenced();
fact(raftSupport) -> mqctl_raft:support();
fact(downs) -> mnesia_recover:get_mnesia_downs();
fact(up) -> mnesia:system_info(running_db_nodes);
fact(tables) -> length(mnesia:system_info(tables));
fact(members) -> [ Broker || {_, Broker} <- rabbit_khepri:locally_known_members() ];
%% A store that has stopped reports no metrics.
fact(raft) ->
    #{term := _} = maps:with([term, last_index, commit_index],
                             ra:key_metrics({rabbitmq_metadata, node()})).


%% Fails unless `size` members are running. Then waits up to 10 seconds until no quorum queue,
%% stream or Raft component needs this broker for its majority. Anything that still needs it by then
%% always will, such as a single-member queue.
-spec await_safe_to_stop(map()) -> ok.
await_safe_to_stop(#{<<"size">> := Size}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Running = length(mqctl_versions:running_members()),
    Running =:= Size orelse mqctl_errors:fail("~b of ~b brokers running", [Running, Size]),
    Size >= 3 andalso rabbit_upgrade_preparation:await_online_quorum_plus_one(10000),
    ok.


%% Makes a Mnesia broker that is waiting for its peers load its own copy of the metadata. Does
%% nothing on a running broker.
-spec force_load(map()) -> ok.
force_load(_Input) ->
    case {rabbit:is_running(), mqctl_versions:uses_khepri()} of
        {true, _} -> ok;
        {false, true} -> mqctl_errors:fail("the broker stores its metadata in Khepri");
        {false, _} -> mqctl_mnesia:force_load()
    end.


%% Khepri routes messages through tables called projections, whose names differ between versions. In
%% a store created by 4.3, an older broker can't find direct exchange bindings until it registers
%% its own projections (seen on 4.0.5).
-spec register_projections(map()) -> ok.
register_projections(_Input) ->
    mqctl_versions:uses_khepri() =:= true orelse
    mqctl_errors:fail("the broker does not use Khepri"),
    ok = mqctl_versions:register_projections().


%% Appends a no-op entry to the Khepri log. A member that lost its log is stuck until the leader has
%% a new entry to send, because only then does the leader notice what else it's missing (seen on
%% 4.3.6).
-spec write_to_khepri(map()) -> ok.
write_to_khepri(_Input) ->
    mqctl_versions:uses_khepri() =:= true orelse
    mqctl_errors:fail("the broker does not use Khepri"),
    ok = khepri:delete(rabbitmq_metadata, [mqctl_never_created], #{timeout => 20000}).
