%% What the clients of one broker do, and what happens to the queues that it leads: two readings
%% with a pause between them.
-module(mqctl_traffic).

-export([sample/1]).


%% The input specifies the pause in `milliseconds`, the `queues` for `mqctl_depths:select`, and any
%% extra `parts`.
-spec sample(map()) -> map().
sample(#{<<"milliseconds">> := Milliseconds, <<"queues">> := Selection, <<"parts">> := Parts}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),

    %% Connections that last only milliseconds show up only as events. RabbitMQ drops the
    %% subscription when this process exits.
    Subscription = make_ref(),
    Pattern = "^(connection.created|channel.created|user.authentication.failure)$",
    Subscribe =
        fun() -> rabbit_event_consumer:register(self(), Subscription, infinity, Pattern) end,
    lists:member(<<"connections">>, Parts) andalso
    mqctl_errors:optional(shortConnections, Subscribe, ok),

    Queues = mqctl_depths:select(Selection),
    Before = read(Queues),
    After =
        case Milliseconds =:= 0 orelse is_unused(Before) of
            true ->
                Before;
            false ->
                %% The first reading is part of the window.
                timer:sleep(
                  max(map_get(time, Before) + Milliseconds - erlang:monotonic_time(millisecond),
                      0)),
                read(Queues)
        end,

    {messages, Mailbox} = process_info(self(), messages),
    Events = [ maps:from_list(Event)
               || {Reference, Event, _} <- Mailbox, Reference =:= Subscription ],
    Seconds = max(map_get(time, After) - map_get(time, Before), 1) / 1000,
    Listed = mqctl_depths:listed(Queues, map_get(depths, After)),
    Sample = #{
               before => Before,
               'after' => After,
               seconds => Seconds,
               events => Events,
               queues => Queues#{listed => Listed}
              },

    Always = [members, hasStatistics, consumerTimeout, counters, queueCount, queues, disk, flows],
    maps:from_list(
      [ {Part, Value}
        || Part <- Always ++ lists:map(fun erlang:binary_to_atom/1, Parts),
           Value <- mqctl_errors:optional(Part, fun() -> [part(Part, Sample)] end, []) ]).


read(Queues) ->
    Time = erlang:monotonic_time(millisecond),
    Counters = mqctl_errors:optional(counters, fun() -> mqctl_counters:read() end, #{}),
    Channels = mqctl_errors:if_known(flows, fun() -> mqctl_channels:counters() end, #{}),
    #{
      time => Time,
      counters => Counters,
      channels => Channels,
      depths => mqctl_depths:read(Queues)
     }.


%% If a broker has seen no messages and no connection churn, there are no rates to wait for.
is_unused(#{counters := Counters, depths := Depths}) ->
    Count = fun() -> mqctl_metrics:count(node(), connection_created) end,
    lists:sum(maps:values(Counters)) =:= mqctl_errors:if_known(Count, unknown) andalso
    mqctl_depths:are_empty(Depths).


part(members, _) ->
    mqctl_versions:members();
part(hasStatistics, _) ->
    application:get_env(rabbit, collect_statistics) =:= {ok, fine};
part(consumerTimeout, _) ->
    case application:get_env(rabbit, consumer_timeout) of
        {ok, Milliseconds} when is_integer(Milliseconds) -> Milliseconds;
        _ -> null
    end;
part(counters,
     #{before := #{counters := Before}, 'after' := #{counters := After}, seconds := Seconds}) ->
    maps:map(
      fun(Name, Value) -> hd(mqctl_counters:changes([map_get(Name, Before)], [Value], Seconds)) end,
      After);
part(queueCount, #{queues := #{count := Count}}) ->
    Count;
part(queues, #{queues := Queues, before := #{depths := Before}, 'after' := #{depths := After}}) ->
    mqctl_depths:describe(Queues, Before, After);
part(disk, #{queues := Queues}) ->
    mqctl_disk:by_queue(Queues);
part(flows,
     #{before := #{channels := Before}, 'after' := #{channels := After}, seconds := Seconds}) ->
    mqctl_channels:flows(Before, After, Seconds);
part(connections, #{events := Events}) ->
    mqctl_connections:describe(Events);
part(consumers, _) ->
    mqctl_channels:consumers();
part(pending, _) ->
    mqctl_channels:pending();
part(presence, _) ->
    mqctl_presence:read();
part(habits, _) ->
    mqctl_habits:read();
part(features, _) ->
    mqctl_features:read();
part(links, _) ->
    mqctl_links:list();
part(usage, _) ->
    Alarms = [ Resource
               || {resource_limit, Resource, Broker} <- rabbit:alarms(), Broker =:= node() ],
    maps:from_list([ {Resource, usage(Resource)} || Resource <- Alarms ]).


%% Bytes by category. Both are slow on a large broker, so they're read only during an alarm.
usage(memory) ->
    Kinds = [ {Kind, Bytes} || {Kind, Bytes} <- rabbit_vm:memory(), is_integer(Bytes) ],
    maps:remove(reserved_unallocated, maps:from_list(Kinds));
usage(disk) ->
    Dir = mqctl_versions:data_dir(),
    {ok, Names} = file:list_dir(Dir),
    maps:from_list(
      [ {unicode:characters_to_binary(Name), mqctl_files:dir_size(filename:join(Dir, Name))}
        || Name <- Names ]).
