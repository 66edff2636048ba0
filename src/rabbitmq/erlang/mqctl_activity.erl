%% Counters that show whether clients or expiry may have removed messages and queues. They reset on
%% every boot, so mqctl samples them while a change is in progress.
-module(mqctl_activity).

-export([sample/1, removals/0]).


%% Returns one entry for each running broker that responds.
-spec sample(map()) -> [map()].
sample(_Input) ->
    on_each_broker(fun(Broker) -> maps:merge(clients(Broker), removals(Broker)) end).


%% The part of a sample that counts messages.
-spec removals() -> [map()].
removals() ->
    on_each_broker(fun(Broker) -> removals(Broker) end).


on_each_broker(Read) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    [ Sample
      || Broker <- mqctl_versions:members(),
         lists:member(Broker, [node() | nodes()]),
         Sample <- [mqctl_errors:or_null(fun() -> Read(Broker) end)],
         Sample =/= null ].


clients(Broker) ->
    Supervisor = erpc:call(Broker, erlang, whereis, [rabbit_sup], 2000),
    Churn = #{broker => Broker, opened_connections => '$1', deleted_queues => '$2'},
    Rows = mqctl_metrics:select(Broker, connection_churn_metrics, Churn, [], {{'$1', '$2'}}),
    {Opened, Deleted} = lists:unzip(Rows),
    #{
      %% A pid's external form changes every time the VM starts.
      boot => erlang:phash2(term_to_binary(Supervisor)),
      openConnections => mqctl_metrics:count(Broker, connection_created),
      openedConnections => lists:sum(Opened),
      deletedQueues => lists:sum(Deleted),
      consumers => by_queue(per_queue(Broker, consumer_created, #{}, 1))
     }.


removals(Broker) ->
    Totals = mqctl_versions:global_counters(Broker),
    #{
      delivered =>
          lists:sum([ Count
                      || {#{protocol := Protocol}, #{messages_delivered_total := Count}} <- Totals,
                         Protocol =/= stream ]),
      expired => [ #{type => type(Type), deadLettered => Strategy =/= disabled, count => Count}
                   || {#{queue_type := Type, dead_letter_strategy := Strategy},
                       #{messages_dead_lettered_expired_total := Count}} <- Totals ],
      overflowed =>
          lists:sum([ Count || {_, #{messages_dead_lettered_maxlen_total := Count}} <- Totals ]),
      deliveries => by_queue(deliveries(Broker, [queue_delivery_metrics, channel_queue_metrics]))
     }.


type(rabbit_quorum_queue) -> quorum;
type(_Classic) -> classic.


%% Includes `basic.get`. Older versions count only per channel, and forget closed channels. Without
%% either table, no delivery is attributed to a queue, just as when statistics are off.
deliveries(_Broker, []) ->
    [];
deliveries(Broker, [Table | Older]) ->
    Columns =
        #{got => '$3', got_without_ack => '$4', delivered => '$5', delivered_without_ack => '$6'},
    Sum = {'+', {'+', '$3', '$4'}, {'+', '$5', '$6'}},
    case mqctl_errors:if_known(fun() -> per_queue(Broker, Table, Columns, Sum) end, unknown) of
        unknown -> deliveries(Broker, Older);
        Rows -> Rows
    end.


per_queue(Broker, Table, Columns, Count) ->
    WithQueue = Columns#{queue => {resource, '$1', queue, '$2'}},
    mqctl_metrics:select(Broker, Table, WithQueue, [], {{'$1', '$2', Count}}).


by_queue(Rows) ->
    {Vhosts, Names, Counts} = lists:unzip3(Rows),
    #{
      vhosts => mqctl_text:all_from_bytes(Vhosts),
      names => mqctl_text:all_from_bytes(Names),
      counts => Counts
     }.
