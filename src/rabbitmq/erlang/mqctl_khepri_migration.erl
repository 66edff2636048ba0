%% Cleans up after a move from Mnesia to Khepri that a stopping broker interrupted.
%%
%% If that was the broker in charge, the others keep `khepri_db` in `state_changing` until they
%% restart, and no broker can join them. In any case, the Khepri stores stay clustered. A second
%% attempt takes that to mean that the data is there, skips the copy, and deletes Mnesia's.
%% Source: rabbitmq-server, `rabbit_ff_controller` and `rabbit_khepri`; seen with 4.2.5.
-module(mqctl_khepri_migration).

-export([is_stuck/0, is_interrupted/0, is_idle/0, settle/1, load_mnesia/1]).


%% In this state, any RabbitMQ function that has to know the metadata store never returns.
-spec is_stuck() -> boolean().
is_stuck() ->
    is_changing(node()) andalso is_idle() andalso is_on_mnesia().


-spec is_interrupted() -> boolean().
is_interrupted() ->
    mqctl_versions:uses_khepri() =:= false andalso
    (is_changing(node()) orelse has_begun(node())) andalso is_idle() andalso is_on_mnesia().


%% Lets stopped brokers rejoin, and fails until they have. Then finishes the migration if its copy
%% is complete, since clients may have changed that copy. Otherwise empties Khepri.
-spec settle(map()) -> ok.
settle(_Input) ->
    is_idle() orelse mqctl_errors:fail("a broker is still enabling feature flags"),
    Brokers = [ Broker || is_on_mnesia(), Broker <- mnesia:system_info(running_db_nodes) ],
    [ ok = erpc:call(Broker, rabbit_feature_flags, mark_as_enabled_locally, [khepri_db, false])
      || Broker <- Brokers, is_changing(Broker) ],

    %% The copy may be waiting forever for a leader that is gone. Let its last write land.
    Copiers = [ Copier || Broker <- Brokers, {in_flight, Copier} <- [progress(Broker)] ],
    [ exit(Copier, kill) || Copier <- Copiers ] =/= [] andalso timer:sleep(1000),

    case Brokers =/= [] andalso mqctl_versions:members() -- mqctl_versions:running_members() of
        false -> ok;
        [] -> finish_or_undo(Brokers);
        _ -> mqctl_errors:fail("not all brokers are running")
    end.


finish_or_undo(Brokers) ->
    start_stores(Brokers),
    Progress = [ progress(Broker) || Broker <- Brokers ],
    lists:member(undefined, Progress) andalso mqctl_errors:fail("Khepri is not responding"),
    case {lists:member(true, Progress), lists:any(fun(It) -> has_begun(It) end, Brokers)} of
        {true, _} ->
            mqctl_retained:keep(#{}),
            ok = rabbit_feature_flags:enable(khepri_db),
            mqctl_retained:keep(#{});
        {false, true} ->
            %% The last phase of the copy makes the tables read-only.
            [ {atomic, ok} = mnesia:change_table_access_mode(Table, read_write)
              || Table <- mnesia:system_info(tables),
                 mnesia:table_info(Table, access_mode) =:= read_only ],
            [ ok = erpc:call(Broker, khepri_cluster, reset, [rabbitmq_metadata])
              || Broker <- Brokers ],
            start_stores(Brokers);
        {false, false} ->
            ok
    end.


%% A reset leaves the store stopped.
start_stores(Brokers) ->
    lists:foreach(fun(Broker) -> ok = erpc:call(Broker, rabbit_khepri, setup, []) end, Brokers).


%% Clustered Khepri stores need a majority before RabbitMQ even starts Mnesia. So the broker with the
%% newest metadata can't boot alone, but it can load its tables before the others arrive.
-spec load_mnesia(map()) -> ok.
load_mnesia(_Input) ->
    case rabbit:is_running() of
        true ->
            ok;
        false ->
            mnesia:system_info(is_running) =:= yes orelse is_clustered(node()) orelse
            mqctl_errors:fail("the broker is still starting"),
            ok = mnesia:start(),
            mqctl_mnesia:force_load()
    end.


%% The flag also changes while a new broker joins a cluster that has long been on Khepri.
is_on_mnesia() ->
    not lists:member(khepri_db, rabbit_feature_flags:read_enabled_feature_flags_list()) andalso
    mqctl_mnesia:has_rabbit_tables().


-spec is_idle() -> boolean().
is_idle() ->
    global:whereis_name({rabbit_ff_controller, global}) =:= undefined.


is_changing(Broker) ->
    erpc:call(Broker, rabbit_khepri, get_feature_state, []) =:= state_changing.


has_begun(Broker) ->
    is_clustered(Broker) orelse progress(Broker) =/= false.


is_clustered(Broker) ->
    length(erpc:call(Broker, rabbit_khepri, locally_known_members, [])) > 1.


%% `true` once the copy is complete, and `undefined` if Khepri doesn't respond.
progress(Broker) ->
    Id = <<"rabbitmq_metadata">>,
    erpc:call(Broker, mnesia_to_khepri, is_migration_finished, [rabbitmq_metadata, Id]).
