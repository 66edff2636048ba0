%% The status of one broker. Unavailable facts are `null`. For example, a broker that is waiting for
%% its peers has no queues.
-module(mqctl_status).

-export([read/1]).


-spec read(map()) -> map().
read(#{<<"details">> := Details} = Input) ->
    IsRunning = mqctl_errors:or_null(fun rabbit:is_running/0),
    Always = [node, version, khepri, members, isPaused, isStopped, alarms, memory, memoryLimit,
              watermark, diskFree, diskLimit, uptime],
    Credentials = [authBackends, cookie, cookieFile, login, restrictsLogin],
    Requested = [ binary_to_atom(Detail, utf8) || Detail <- Details ],
    WhileRunning = [ Field
                     || IsRunning =:= true,
                        Field <- [flagsOff, hasInterruptedMigration, users, serving, wal, dataId,
                                  fenced | Requested] ],
    {AboutQueues, Others} =
        lists:partition(fun(Field) -> Field =:= impaired orelse Field =:= queueReport end,
                        WhileRunning),

    Peers = if_available(peers, fun() -> mqctl_health:peers() end, #{}),
    Facts = facts(Always ++ Credentials ++ Others, Input),

    %% These tell a missing user from a wrong password.
    IsRefused = maps:get(login, Facts) =:= false orelse maps:get(users, Facts, null) =:= [],
    Accounts = facts([ Field || IsRefused, Field <- [accounts, names] ] -- Others, Input),

    QueueFacts =
        mqctl_queues:with_room_for_all(fun() -> queue_facts(AboutQueues, Peers, IsRunning) end),
    lists:foldl(fun maps:merge/2, #{running => IsRunning}, [Peers, Facts, Accounts, QueueFacts]).


%% The queues are read only once, because a broker can have a huge number of them.
queue_facts(Fields, Peers, IsRunning) ->
    Queues = if_available(queues,
                          fun() -> IsRunning =:= true andalso mqctl_versions:queues() end,
                          false),
    Facts = facts(Fields, Peers#{queues => Queues}),
    maps:merge(Facts, if_available(queueTotals, fun() -> totals(Queues) end, #{})).


facts(Fields, Input) ->
    maps:from_list([ {Field, if_available(Field, fun() -> fact(Field, Input) end, null)}
                     || Field <- Fields ]).


%% A booting broker is expected to lack facts, but in a running one a timeout is a failed read.
if_available(Fact, Read, Placeholder) ->
    case mqctl_errors:optional(Fact, fun() -> mqctl_errors:tolerate(Read) end, Placeholder) of
        {'EXIT', {timeout, _Call}} ->
            rabbit:is_running() andalso mqctl_errors:mark_unavailable(Fact, <<"timed out">>),
            Placeholder;
        {'EXIT', _} -> Placeholder;
        Value -> Value
    end.


fact(node, _) ->
    node();
fact(version, _) ->
    list_to_binary(rabbit_misc:version());
fact(khepri, _) ->
    mqctl_versions:uses_khepri();
fact(hasInterruptedMigration, _) ->
    mqctl_khepri_migration:is_interrupted();
fact(members, _) ->
    lists:sort(mqctl_versions:members());
fact(isPaused, _) ->
    mqctl_health:is_paused();
fact(isStopped, _) ->
    mqctl_health:is_stopped();
fact(serving, _) ->
    mqctl_health:serving();
fact(alarms, _) ->
    [ list_to_binary(io_lib:format("~0p", [Alarm])) || Alarm <- rabbit:alarms() ];
fact(memory, _) ->
    %% Without the monitor, the call would write a warning into the broker's log.
    true = is_pid(whereis(vm_memory_monitor)),
    integer(vm_memory_monitor:get_process_memory());
fact(memoryLimit, _) ->
    integer(vm_memory_monitor:get_total_memory());
fact(watermark, _) ->
    integer(vm_memory_monitor:get_memory_limit());
fact(wal, _) ->
    {Dir, Limit} = mqctl_versions:write_ahead_log(),
    #{bytes => mqctl_raft_members:log_bytes(Dir), limit => Limit};
fact(dataId, _) ->
    mqctl_data_id:read();
fact(fenced, _) ->
    mqctl_fence:fenced();
fact(diskLimit, _) ->
    integer(rabbit_disk_monitor:get_disk_free_limit());
fact(diskFree, _) ->
    integer(rabbit_disk_monitor:get_disk_free());
fact(uptime, _) ->
    element(1, erlang:statistics(wall_clock)) div 1000;
fact(flagsOff, _) ->
    mqctl_versions:disabled_flags();
fact(authBackends, _) ->
    lists:sort(mqctl_credentials:backends());
fact(cookie, _) ->
    mqctl_credentials:fingerprint(atom_to_list(erlang:get_cookie()));
fact(cookieFile, _) ->
    mqctl_credentials:fingerprint(mqctl_credentials:next_cookie());
fact(login, #{<<"username">> := Username, <<"password">> := Password}) ->
    %% LDAP, OAuth 2 or an HTTP server cannot know the password of the profile's user.
    true = lists:member(rabbit_auth_backend_internal, mqctl_credentials:backends()),
    mqctl_credentials:accepts(Username, Password);
fact(login, _) ->
    null;
fact(restrictsLogin, #{<<"username">> := Username}) ->
    mqctl_credentials:restricts_login(Username);
fact(users, #{<<"username">> := Username}) ->
    %% A cluster may have many users.
    [ #{name => Name, tags => lists:sort(Tags)}
      || Row <- rabbit_auth_backend_internal:list_users(),
         Name <- [proplists:get_value(user, Row)],
         Tags <- [lists:map(fun rabbit_data_coercion:to_binary/1, proplists:get_value(tags, Row))],
         lists:member(Name, [Username, <<"guest">>]) orelse
         mqctl_credentials:is_created_by_mqctl(Tags) ];
fact(defined, _) ->
    #{
      vhosts => [ #{name => Vhost} || Vhost <- rabbit_vhost:list_names() ],
      users => [ #{name => proplists:get_value(user, Row)}
                 || Row <- rabbit_auth_backend_internal:list_users() ],
      policies => [ policy(maps:from_list(Row)) || Row <- rabbit_policy:list() ]
     };
fact(applications, _) ->
    %% Each plugin is an application. `rabbit_plugins:active` would read every plugin's directory.
    lists:sort([ Application || {Application, _, _} <- application:which_applications() ]);
fact(differingSettings, #{<<"conf">> := Conf, <<"advanced">> := Advanced}) ->
    mqctl_settings:differing(Conf, Advanced);
fact(largest, #{<<"largest">> := Count}) ->
    Columns = #{queue => {resource, '$1', queue, '$2'}, messages => '$3'},
    Sizes = mqctl_metrics:select(
              queue_coarse_metrics, Columns, [{'>', '$3', 0}], {{'$3', '$1', '$2'}}),
    [ #{
        vhost => mqctl_text:from_bytes(Vhost),
        name => mqctl_text:from_bytes(Name),
        messages => Size
       }
      || {Size, Vhost, Name} <- lists:sublist(lists:reverse(lists:sort(Sizes)), Count) ];
fact(brokenExchanges, _) ->
    mqctl_exchanges:broken();
fact(orphanedQueues, _) ->
    mqctl_unused:quorum_queues();
fact(listeners, _) ->
    mqctl_setup:listeners();
fact(accounts, #{<<"username">> := Username}) ->
    mqctl_setup:accounts(Username);
fact(names, _) ->
    mqctl_setup:names();
fact(declaredPlugins, _) ->
    mqctl_setup:declared_plugins();
fact(openUsers, Input) ->
    mqctl_credentials:open_users(Input);
fact(activity, _) ->
    mqctl_counters:activity();
fact(impaired, #{queues := Queues}) ->
    impaired(mqctl_queues:shared(mqctl_queues:all(Queues)));
fact(queueReport, #{up := Up, queues := Queues}) ->
    %% Only the first broker reports this, and it queries all the others.
    true = lists:min(Up) =:= node(),
    All = mqctl_queues:all(Queues),
    #{
      total => length(All),
      impaired => mqctl_errors:or_null(fun() -> impaired(mqctl_queues:shared(All)) end)
     }.


impaired(Queues) ->
    Report = mqctl_queues:report(impaired, false, Queues),
    Report#{
      dependents =>
          if_available(dependentQueues, fun() -> mqctl_queues:dependents(Queues) end, null)
     }.


%% The monitors return `unknown` or 'NaN' before their first measurement.
integer(Value) when is_integer(Value) -> Value;
integer(_Unknown) -> null.


policy(#{definition := Pairs} = Policy) when is_list(Pairs) ->
    Policy#{definition := maps:from_list(Pairs)};
policy(Policy) -> Policy.


%% Each broker has the metrics of the queues that it leads.
totals(All) when is_list(All) ->
    Queues = mqctl_columns:filter(All,
                                  lists:map(fun amqqueue:get_state/1, All),
                                  '$1',
                                  [{'=/=', '$1', stopped}]),
    Types = lists:map(fun amqqueue:get_type/1, Queues),
    WithMetrics = [rabbit_classic_queue, rabbit_quorum_queue, rabbit_stream_queue],
    Columns = #{ready => '$1', unacked => '$2', messages => '$3'},
    Read = fun() -> mqctl_metrics:select(queue_coarse_metrics, Columns, [], {{'$1', '$2', '$3'}}) end,
    Metrics = mqctl_errors:if_known(queueStatistics, Read, []),
    {Ready, Unacked, Totals} = lists:unzip3(Metrics),

    %% A quorum queue has a name and a broker in place of a pid, and a new stream has neither.
    IsLocal = {'orelse', {'andalso', {is_pid, '$1'}, {'=:=', {node, '$1'}, {node}}},
                         {'=:=', {element, 2, '$1'}, {node}}},
    #{
      queues => length(Queues),
      hasStreams => mqctl_queues:streams() =/= [],
      leaders => length(mqctl_columns:match(lists:map(fun amqqueue:get_pid/1, Queues),
                                            {'$1', [IsLocal], [true]})),
      countable => lists:sum([ length(mqctl_columns:match(Types, {Type, [], [true]}))
                               || Type <- WithMetrics ]),
      counted => length(Metrics),
      ready => lists:sum(Ready),
      unacked => lists:sum(Unacked),
      delayed => max(lists:sum(Totals) - lists:sum(Ready) - lists:sum(Unacked), 0)
     };
totals(_NotRunning) ->
    #{}.
