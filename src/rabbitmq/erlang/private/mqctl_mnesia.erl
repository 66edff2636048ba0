%% Reads and edits RabbitMQ's tables in Mnesia. RabbitMQ 4.3 dropped that store, so their layout
%% won't change again.
-module(mqctl_mnesia).

-export([durable_queues/0, durable_queues/1, has_loaded_tables/0, has_rabbit_tables/0]).
-export([unknown_queues/0, force_load/0, promote_mirrors/2, keep_streams_led_by/1]).


-spec durable_queues() -> [tuple()].
durable_queues() ->
    ets:tab2list(rabbit_durable_queue).


-spec durable_queues(module()) -> [tuple()].
durable_queues(Type) ->
    ets:match_object(rabbit_durable_queue, amqqueue:pattern_match_on_type(Type)).


-spec has_loaded_tables() -> boolean().
has_loaded_tables() ->
    mnesia:wait_for_tables([rabbit_user], 0) =:= ok.


%% Loads this broker's copy of each table that no running broker has loaded. RabbitMQ's own force
%% boot skips the tables that feature flags and plugins add, and Mnesia can't remove a member while
%% one of those is unloaded. Forcing a table without a local copy would never return.
-spec force_load() -> ok.
force_load() ->
    Local = mqctl_errors:or_else(fun() -> mnesia:system_info(local_tables) end, []),
    case mnesia:wait_for_tables(Local -- [schema], 0) of
        {timeout, Unloaded} ->
            %% The boot is waiting for the users, so it can't get ahead of the other tables.
            {Last, First} = lists:partition(fun(Table) -> Table =:= rabbit_user end, Unloaded),
            lists:foreach(fun(Table) -> yes = mnesia:force_load_table(Table) end, First ++ Last);
        _LoadedOrStopped ->
            ok
    end.


%% Mnesia can also run alongside Khepri, without any of RabbitMQ's data.
-spec has_rabbit_tables() -> boolean().
has_rabbit_tables() ->
    ets:whereis(rabbit_vhost) =/= undefined.


%% The number of durable queues that a peer serves but this broker's clients can't find. Mnesia
%% routes with in-memory tables, and never compares them across brokers once they're loaded.
-spec unknown_queues() -> non_neg_integer().
unknown_queues() ->
    case mqctl_versions:uses_khepri() =/= true andalso
         not_in_memory(mnesia:dirty_all_keys(rabbit_durable_queue)) of
        [_ | _] = Missing ->
            Replies = erpc:multicall(mnesia:system_info(running_db_nodes),
                                     mnesia,
                                     dirty_all_keys,
                                     [rabbit_queue],
                                     3000),
            MissingEverywhere = Missing -- lists:append([ Names || {ok, Names} <- Replies ]),
            %% A queue may have started in the meantime.
            length(not_in_memory(Missing -- MissingEverywhere));
        _ ->
            0
    end.


not_in_memory(Queues) ->
    Queues -- mnesia:dirty_all_keys(rabbit_queue).


%% A booting broker deletes its mirrors' messages unless it's recorded as their leader. The boot
%% keeps waiting for the other tables in the meantime. A mirror that stopped cleanly is no longer
%% listed as recoverable, although it still has its files, so this broker is always a candidate.
%% Source: RabbitMQ 3 documentation, Classic Queue Mirroring, "Loss of a Leader While All Mirrors
%% are Stopped".
-spec promote_mirrors([node()], [node()]) -> list().
promote_mirrors(Survivors, Lost) ->
    yes = mnesia:force_load_table(rabbit_durable_queue),
    [ mnesia:dirty_write(rabbit_durable_queue,
                         amqqueue:set_pid(Queue, rabbit_misc:node_to_fake_pid(Mirror)))
      || Queue <- durable_queues(),
         mqctl_queues:type(Queue) =:= classic,
         lists:member(amqqueue:qnode(Queue), Lost),
         [Mirror | _] <- [[ Broker
                            || Broker <- amqqueue:get_recoverable_slaves(Queue) ++ [node()],
                               lists:member(Broker, Survivors) ]] ].


%% RabbitMQ 3.10 deletes a stream along with its recorded leader's broker, even while the other
%% members are electing a new leader. Point the record at a process on this broker until the
%% coordinator writes the election result.
-spec keep_streams_led_by(node()) -> list().
keep_streams_led_by(Broker) ->
    Redirect = fun(Name) ->
                       [ mnesia:write(rabbit_durable_queue, amqqueue:set_pid(Stream, self()), write)
                         || Stream <- mnesia:read(rabbit_durable_queue, Name, write),
                            mqctl_errors:tolerate(fun() -> amqqueue:qnode(Stream) end) =:= Broker,
                            mqctl_versions:member_brokers(Stream) =/= [Broker] ]
               end,
    [ {atomic, _} = mnesia:sync_transaction(Redirect, [amqqueue:get_name(Queue)])
      || Queue <- mqctl_versions:durable_queues(), mqctl_queues:type(Queue) =:= stream ].
