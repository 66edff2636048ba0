%% Counters that show whether clients or expiry may have removed messages and queues. They reset on
%% every boot, so mqctl samples them while a change is in progress.
-module(mqctl_activity).

-export([sample/1]).


%% Returns one entry for each running broker that responds.
-spec sample(map()) -> [map()].
sample(_Input) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Brokers = [ Broker
                || Broker <- mqctl_versions:members(), lists:member(Broker, [node() | nodes()]) ],
    [ Sample
      || Broker <- Brokers,
         Sample <- [mqctl_errors:or_null(fun() -> sample_of(Broker) end)],
         Sample =/= null ].


sample_of(Broker) ->
    Supervisor = ask(Broker, erlang, whereis, [rabbit_sup]),
    [{_, Opened, _, _, _, _, _, Deleted}] =
        ask(Broker, ets, lookup, [connection_churn_metrics, Broker]),
    Totals = mqctl_versions:global_counters(Broker),
    #{
      %% A pid's external form changes every time the VM starts.
      boot => erlang:phash2(term_to_binary(Supervisor)),
      openConnections => ask(Broker, ets, info, [connection_created, size]),
      openedConnections => Opened,
      deletedQueues => Deleted,
      delivered =>
          lists:sum([ Count
                      || {#{protocol := Protocol}, #{messages_delivered_total := Count}} <- Totals,
                         Protocol =/= stream ]),
      expired => [ #{type => type(Type), deadLettered => Strategy =/= disabled, count => Count}
                   || {#{queue_type := Type, dead_letter_strategy := Strategy},
                       #{messages_dead_lettered_expired_total := Count}} <- Totals ],
      overflowed =>
          lists:sum([ Count || {_, #{messages_dead_lettered_maxlen_total := Count}} <- Totals ]),
      deliveries => by_queue(deliveries(Broker)),
      consumers =>
          by_queue(select(Broker,
                          consumer_created,
                          {{{resource, '$1', queue, '$2'}, '_', '_'}, '_', '_', '_', '_', '_', '_'},
                          1))
     }.


type(rabbit_quorum_queue) -> quorum;
type(_Classic) -> classic.


%% Includes `basic.get`. Older versions count only per channel, and forget closed channels.
deliveries(Broker) ->
    Queue = {resource, '$1', queue, '$2'},
    Sum = {'+', {'+', '$3', '$4'}, {'+', '$5', '$6'}},
    case ask(Broker, ets, info, [queue_delivery_metrics, size]) of
        undefined ->
            select(Broker,
                   channel_queue_metrics,
                   {{'_', Queue}, '$3', '$4', '$5', '$6', '_', '_', '_', '_'},
                   Sum);
        _ ->
            select(Broker,
                   queue_delivery_metrics,
                   {Queue, '$3', '$4', '$5', '$6', '_', '_', '_', '_'},
                   Sum)
    end.


select(Broker, Table, Pattern, Count) ->
    ask(Broker, ets, select, [Table, [{Pattern, [], [{{'$1', '$2', Count}}]}]]).


by_queue(Rows) ->
    {Vhosts, Names, Counts} = lists:unzip3(Rows),
    #{
      vhosts => mqctl_text:all_from_bytes(Vhosts),
      names => mqctl_text:all_from_bytes(Names),
      counts => Counts
     }.


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 2000).
