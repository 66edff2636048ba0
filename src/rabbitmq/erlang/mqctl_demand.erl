%% The limits that this broker puts on clients, and how much of each they use. Both are keyed by
%% setting.
-module(mqctl_demand).

-export([limits/0, read/0]).


%% Leaves out what is unlimited. A deprecated feature that is denied has a limit of zero.
-spec limits() -> #{atom() => non_neg_integer()}.
limits() ->
    Keys = [connection_max, ranch_connection_max, channel_max, channel_max_per_node,
            consumer_max_per_channel, consumer_timeout, max_message_size, cluster_queue_limit],
    Numbers = [ {Key, Limit}
                || Key <- Keys,
                   {ok, Limit} <- [application:get_env(rabbit, Key)],
                   is_integer(Limit),
                   Limit >= 0 ],
    Denied = [ {Feature, 0}
               || Feature <- [transient_nonexcl_queues, global_qos],
                  rabbit_feature_flags:is_enabled(Feature, non_blocking) =:= true ],
    maps:from_list((Numbers -- [{channel_max, 0}]) ++ Denied).


%% Each number is a lower bound.
-spec read() -> #{atom() => non_neg_integer()}.
read() ->
    Connections =
        lists:max(
          [0 | [ length(ranch:procs(Listener, connections))
                 || {{acceptor, _, _} = Listener, _} <- ranch_server:get_listener_sups() ]]),
    Channels = mqctl_metrics:select(channel_created, #{facts => '$1'}, [], '$1'),
    Owners = lists:zipwith(fun proplists:get_value/2,
                           lists:duplicate(length(Channels), connection),
                           Channels),
    Consuming = mqctl_columns:match(mqctl_channels:local_consumers(),
                                    {{'_', '$1', '_', '_'}, [], ['$1']}),
    Ages = [ maps:get(oldest, Held)
             || Channel <- mqctl_channels:pending(), Held <- maps:get(held, Channel) ],
    Habits = mqctl_errors:or_else(fun() -> maps:get(uses, mqctl_habits:read()) end, []),
    Uses = fun(Habit) -> length(mqctl_columns:match(Habits, {#{habit => Habit}, [], [true]})) end,
    #{
      connection_max => Connections,
      ranch_connection_max => Connections,
      channel_max => highest_count(Owners),
      channel_max_per_node => length(Channels),
      consumer_max_per_channel => highest_count(Consuming),
      consumer_timeout => 1000 * lists:max([0 | Ages]),
      max_message_size => lists:max([0 | message_sizes()]),
      cluster_queue_limit => rabbit_amqqueue:count(),
      transient_nonexcl_queues => Uses(transientQueue),
      global_qos => Uses(globalPrefetch)
     }.


%% How often the most frequent value occurs.
highest_count(Values) ->
    Numbered = sofs:relation(lists:zip(Values, lists:seq(1, length(Values)))),
    {_, Groups} = lists:unzip(sofs:to_external(sofs:relation_to_family(Numbered))),
    lists:max([0 | lists:map(fun erlang:length/1, Groups)]).


%% Sizes that some message has reached. RabbitMQ 4 keeps a cumulative histogram. Before that, only
%% the averages of the queues tell.
message_sizes() ->
    case erlang:function_exported(rabbit_msg_size_metrics, prometheus_format, 0) of
        true ->
            #{message_size_bytes := #{values := Histograms}} =
                rabbit_msg_size_metrics:prometheus_format(),
            [ Size
              || {_, Buckets, Count, Sum} <- Histograms,
                 Count > 0,
                 Size <- [Sum div Count | [ Bound +
                                            1 || {Bound, Within} <- Buckets, Within < Count ]] ];
        false ->
            [ Size || {_Queue, Size} <- mqctl_depths:average_sizes(200) ]
    end.
