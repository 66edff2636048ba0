%% Turns the surviving brokers into a cluster of their own. The input lists the `survivors`,
%% including this broker, and the `lost` ones. It has a `fence` if those may still be running. Every
%% call is safe to retry.
-module(mqctl_survivors).

-export([boot/1, queues/1, take_over/1]).


%% Gets the metadata store working without the lost brokers. Fails until this broker is running.
-spec boot(map()) -> ok.
boot(Input) ->
    {Survivors, Lost} = prepare(Input),

    %% The store may not have started yet.
    Boot = fun() ->
                   unblock(mqctl_versions:uses_khepri(), Survivors, Lost),
                   require_running(node())
           end,
    mqctl_errors:retry(Boot, 40),

    %% On Mnesia, the others now copy this broker's tables.
    [ mqctl_errors:tolerate(fun() -> resume(Broker) end) || Broker <- Survivors ],
    ok.


unblock(true = _UsesKhepri, Survivors, _Lost) ->
    lists:foreach(fun(Broker) -> resume(Broker) end, Survivors),
    mqctl_raft:shrink(rabbitmq_metadata, Survivors);
unblock(_UsesKhepri, Survivors, Lost) ->
    HasMirrors = lists:prefix("3.", rabbit_misc:version()),
    case {rabbit:is_running(), is_stopped(node()), mnesia:system_info(is_running)} of
        {false, true, _} when HasMirrors ->
            ok = mnesia:start(),
            mqctl_errors:tolerate(fun() -> mqctl_mnesia:promote_mirrors(Survivors, Lost) end),
            stopped = mnesia:stop(),
            resume(node());
        {false, false, yes} ->
            HasMirrors andalso
            not mqctl_mnesia:has_loaded_tables() andalso
            mqctl_mnesia:promote_mirrors(Survivors, Lost),
            mqctl_mnesia:force_load();
        _ ->
            resume(node())
    end.


%% Each queue that should outlive its clients, with the brokers that have a copy. Unlike a full
%% listing, this doesn't wait for any queue or broker.
-spec queues(map()) -> [map()].
queues(_Input) ->
    require_running(node()),
    [ #{vhost => Vhost, name => Name, brokers => hosts(Queue)}
      || Queue <- mqctl_queues:shared(mqctl_queues:all()),
         amqqueue:is_durable(Queue),
         not amqqueue:is_auto_delete(Queue),
         [Vhost, Name] <- [mqctl_queues:names(Queue)] ].


%% Makes every queue available without the lost brokers, and then forgets those. A queue that has no
%% surviving member comes back empty, with its bindings.
-spec take_over(map()) -> ok.
take_over(Input) ->
    {Survivors, Lost} = prepare(Input),
    [ mqctl_errors:retry(fun() -> require_running(Broker) end, 40) || Broker <- Survivors ],

    Affected = [ Queue || Queue <- mqctl_queues:all(), hosts(Queue) -- Lost =/= hosts(Queue) ],
    {Orphans, WithCopies} =
        lists:partition(fun(Queue) -> hosts(Queue) -- Lost =:= [] end, Affected),
    {Replicated, Unreplicated} = lists:partition(fun(Queue) -> is_replicated(Queue) end, Orphans),

    %% The survivor may have been force-booted in another way.
    mqctl_versions:uses_khepri() =:= true orelse mqctl_mnesia:force_load(),
    mqctl_members:record_sizes(),
    [ shrink_quorum_queue(Queue, Lost)
      || Queue <- WithCopies, mqctl_queues:type(Queue) =:= quorum ],
    adopt(Unreplicated),

    %% Mnesia doesn't load the bindings of a queue that was down at boot.
    mqctl_versions:uses_khepri() =:= true orelse
    rabbit_binding:recover([], lists:map(fun amqqueue:get_name/1, Orphans)),
    mqctl_streams:shrink(Survivors, Lost),

    %% RabbitMQ places new members on stopped brokers too, so those have to be forgotten first.
    Definitions = save_definitions(Replicated),
    [ ok = mqctl_versions:forget(Broker, node())
      || Broker <- Lost, lists:member(Broker, mqctl_versions:members()) ],
    [ redeclare(Queue, Bindings, Lost) || {Queue, Bindings} <- Definitions ],
    ok = file:delete(definitions_file()).


%% A retry has to find the queues that were deleted but not declared again.
save_definitions(Queues) ->
    Earlier = mqctl_errors:or_else(
                fun() -> binary_to_term(element(2, file:read_file(definitions_file()))) end, []),
    All = Earlier ++
        [ {Queue, rabbit_binding:list_for_destination(amqqueue:get_name(Queue))}
          || Queue <- Queues ],
    ok = file:write_file(definitions_file(), term_to_binary(All), [sync]),
    All.


definitions_file() ->
    filename:join(mqctl_versions:data_dir(), "mqctl-lost-queues").


prepare(#{<<"survivors">> := SurvivorNames, <<"lost">> := LostNames} = Input) ->
    mqctl_members:lock(),
    [Survivors, Lost] = [ lists:map(fun erlang:binary_to_atom/1, Names)
                          || Names <- [SurvivorNames, LostNames] ],

    %% A member that responds isn't lost. One that was already forgotten just has to be shut out.
    Connected = [ Broker || Broker <- Lost, lists:member(Broker, nodes()) ],
    Members = mqctl_errors:or_else(fun() -> mqctl_versions:members() end, Lost),
    Replies = lists:zip(Connected, erpc:multicall(Connected, erlang, node, [], 5000)),
    [ mqctl_errors:fail("`~s` is still running", [Broker])
      || {Broker, {ok, _}} <- Replies, lists:member(Broker, Members) ],

    %% Either way the connections are closed. One to a powered-off node takes a minute to time out.
    case Input of
        #{<<"fence">> := _} -> mqctl_fence:close(Input);
        _ -> lists:foreach(fun erlang:disconnect_node/1, Connected)
    end,
    {Survivors, Lost}.


require_running(Broker) ->
    ask(Broker, rabbit, is_running, []) orelse
    mqctl_errors:fail("`~s` has not booted yet", [Broker]),
    ok.


%% Starts RabbitMQ if it was stopped, by hand or by `pause_minority`. In the second case, a process
%% is waiting to start it once the majority is back.
resume(Broker) ->
    case is_stopped(Broker) of
        true ->
            [ exit(Waiting, kill)
              || Waiting <- [ask(Broker, erlang, whereis, [rabbit_outside_app_process])],
                 is_pid(Waiting) ],
            Output = ask(Broker, erlang, whereis, [user]),
            group_leader(Output, spawn(Broker, rabbit, start, []));
        false ->
            ok
    end.


is_stopped(Broker) ->
    element(1, ask(Broker, init, get_status, [])) =:= started andalso
    ask(Broker, rabbit_boot_state, get, []) =:= stopped.


is_replicated(Queue) ->
    lists:member(mqctl_queues:type(Queue), [quorum, stream]).


hosts(Queue) ->
    case is_replicated(Queue) of
        true -> mqctl_versions:member_brokers(Queue);
        false -> [amqqueue:qnode(Queue)]
    end.


%% A member that can't start keeps its files. If no member runs, the final check reports the queue.
shrink_quorum_queue(Queue, Lost) ->
    mqctl_limits:safe_point(),
    {Name, _} = amqqueue:get_pid(Queue),

    Runs = fun(Broker) -> is_pid(ask(Broker, erlang, whereis, [Name])) end,
    [ mqctl_errors:tolerate(fun() -> mqctl_versions:restart_member({Name, Broker}) end)
      || Broker <- hosts(Queue) -- Lost, not Runs(Broker) ],

    case lists:filter(Runs, hosts(Queue) -- Lost) of
        [] ->
            ok;
        Running ->
            mqctl_raft:shrink(Name, Running),
            mqctl_versions:record_members(Queue, Running)
    end.


%% A durable queue that starts here updates its own record. The others ended with their broker.
adopt(Queues) ->
    Durable = lists:filter(fun amqqueue:is_durable/1, mqctl_queues:shared(Queues)),
    [ rabbit_amqqueue:internal_delete(mqctl_versions:deletion_key(Queue), <<"mqctl">>)
      || Queue <- Queues -- Durable ],
    [ mqctl_repair:start_classic_queue(Queue) || Queue <- Durable ].


redeclare(Queue, Bindings, Lost) ->
    hosts(mqctl_queues:current(Queue)) -- Lost =:= [] andalso
    rabbit_amqqueue:internal_delete(mqctl_versions:deletion_key(Queue), <<"mqctl">>),

    %% The type may have come from a default that has changed since.
    Type = {<<"x-queue-type">>, longstr, atom_to_binary(mqctl_queues:type(Queue))},
    Arguments = lists:keystore(<<"x-queue-type">>, 1, amqqueue:get_arguments(Queue), Type),
    {_New, _} = rabbit_amqqueue:declare(
                  amqqueue:get_name(Queue), true, false, Arguments, none, <<"mqctl">>),

    %% The binding to the default exchange is implicit.
    Described = mqctl_bindings:describe(Bindings),
    [ rabbit_binding:add(Binding, <<"mqctl">>)
      || {Binding, {{resource, _, _, Source}, _, _, _}} <- lists:zip(Bindings, Described),
         Source =/= <<>> ].


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 20000).
