%% One broker's counters since it started, across all protocols. They don't depend on any plugin or
%% setting.
-module(mqctl_counters).

-export([read/0, changes/3, activity/0]).


-spec read() -> #{atom() => non_neg_integer()}.
read() ->
    Groups = mqctl_versions:global_counters(node()),
    All = [ Values || {_, Values} <- Groups ],
    Dropped = [ Values || {#{dead_letter_strategy := disabled}, Values} <- Groups ],
    Opened =
        mqctl_metrics:select(connection_churn_metrics, #{opened_connections => '$1'}, [], '$1'),
    #{
      published => sum(messages_received_total, All),
      delivered => sum(messages_delivered_total, All),
      unroutable => sum(messages_unroutable_dropped_total, All),
      droppedAtLength => sum(messages_dead_lettered_maxlen_total, Dropped),
      droppedAtDeliveries => sum(messages_dead_lettered_delivery_limit_total, Dropped),
      openedConnections => lists:sum(Opened),
      refusedLogins => lists:sum([ proplists:get_value(auth_attempts_failed, Protocol)
                                   || Protocol <- rabbit_core_metrics:get_auth_attempts() ])
     }.


sum(Name, Groups) ->
    lists:sum([ Value || #{Name := Value} <- Groups ]).


%% Returns the total, the increase, and the increase per second of each counter.
-spec changes([integer()], [integer()], number()) -> [[number()]].
changes(Before, After, Seconds) ->
    %% A counter that went down was reset, so report no increase.
    Starts = lists:zipwith(fun erlang:min/2, Before, After),
    Increase = {'-', '$2', '$1'},
    mqctl_columns:match(lists:zip(Starts, After),
                        {{'$1', '$2'}, [], [['$2', Increase, {'*', Increase, 1 / Seconds}]]}).


%% The connection count and message rates. Takes half a second if clients are connected.
-spec activity() -> map().
activity() ->
    case mqctl_metrics:count(node(), connection_created) of
        0 ->
            #{connections => 0, published => 0, delivered => 0};
        Connections ->
            Before = read(),
            {Microseconds, After} = timer:tc(fun() -> timer:sleep(500), read() end),
            Rate = fun(Name) ->
                           (map_get(Name, After) - map_get(Name, Before)) * 1000000 / Microseconds
                   end,
            #{
              connections => Connections,
              published => Rate(published),
              delivered => Rate(delivered)
             }
    end.
