%% What each channel on this broker publishes, consumes and holds, based on the
%% `rabbit_core_metrics` tables.
-module(mqctl_channels).

-export([ids/1, counters/0, publishers/0, flows/3]).
-export([consumers/0, local_consumers/0, pending/0, ask/2]).


%% These identify channels or connections within a single response.
-spec ids([pid()]) -> [binary()].
ids(Pids) ->
    lists:map(fun erlang:list_to_binary/1, lists:map(fun erlang:pid_to_list/1, Pids)).


%% Channels keep counters only if `collect_statistics` is `fine`, which the management and
%% Prometheus plugins both set.
-spec counters() -> #{{atom(), pid(), Resource :: tuple(), Exchange :: term()} => pos_integer()}.
counters() ->
    Publishes = #{channel => '$1', queue => '$2', exchange => '$3', published => '$4'},
    Drops = #{channel => '$1', exchange => '$2', dropped => '$3'},
    Deliveries = #{
                   channel => '$1',
                   queue => '$2',
                   got => '$3',
                   got_without_ack => '$4',
                   delivered => '$5',
                   delivered_without_ack => '$6',
                   redelivered => '$7',
                   acknowledged => '$8'
                  },
    WithoutAck = {'+', '$4', '$6'},
    Counters =
        [{published, channel_queue_exchange_metrics, Publishes, '$3', '$4'},
         {unroutable, channel_exchange_metrics, Drops, any, '$3'},
         {delivered, channel_queue_metrics, Deliveries, any, {'+', {'+', '$3', '$5'}, WithoutAck}},
         {acknowledged, channel_queue_metrics, Deliveries, any, {'+', '$8', WithoutAck}},
         {redelivered, channel_queue_metrics, Deliveries, any, '$7'}],
    maps:from_list(
      lists:append(
        [ mqctl_metrics:select(
            Table, Columns, [{'>', Value, 0}], {{{{Kind, '$1', '$2', Exchange}}, Value}})
          || {Kind, Table, Columns, Exchange, Value} <- Counters ])).


%% How many messages each channel has published, with one pair for each exchange.
-spec publishers() -> [{pid(), pos_integer()}].
publishers() ->
    Columns = #{channel => '$1', published => '$2'},
    mqctl_metrics:select(channel_exchange_metrics, Columns, [{'>', '$2', 0}], {{'$1', '$2'}}).


%% Rows of kind, channel, queue and count. For unroutable messages, the exchange takes the place of
%% the queue.
-spec flows(map(), map(), number()) -> [list()].
flows(Before, After, Seconds) ->
    {Keys, Totals} = lists:unzip(maps:to_list(After)),
    {Kinds, Channels, Resources} =
        lists:unzip3(mqctl_columns:match(Keys,
                                         {{'$1', '$2', '$3', '_'}, [], [{{'$1', '$2', '$3'}}]})),
    Changes = mqctl_counters:changes(mqctl_columns:lookup(Keys, Before, 0), Totals, Seconds),

    Rows = lists:zip(lists:zip3(Kinds, ids(Channels), mqctl_text:resource_names(Resources)),
                     Changes),
    mqctl_columns:match(Rows, {{{'$1', '$2', '$3'}, '$4'}, [], [['$1', '$2', '$3', '$4']]}).


%% Rows of channel, queue and prefetch.
-spec consumers() -> [list()].
consumers() ->
    {Channels, Queues, Prefetches} =
        lists:unzip3(mqctl_columns:match(
                       local_consumers(),
                       {{'$1', '$2', '$3', '_'}, [{is_integer, '$3'}], [{{'$2', '$1', '$3'}}]})),
    lists:map(fun erlang:tuple_to_list/1,
              lists:zip3(ids(Channels), mqctl_text:resource_names(Queues), Prefetches)).


%% The queue, channel, prefetch and arguments of each consumer connected to this broker. All brokers
%% are queried, because a classic queue's consumers are recorded on the broker that hosts it.
-spec local_consumers() -> [{tuple(), pid(), term(), term()}].
local_consumers() ->
    Columns = #{queue => '$1', channel => '$2', tag => '$3', prefetch => '$4', arguments => '$5'},
    IsLocal = {'=:=', {node, '$2'}, node()},
    Select = fun(Broker) ->
                     mqctl_metrics:select(Broker,
                                          consumer_created,
                                          Columns,
                                          [IsLocal],
                                          {{{{'$1', '$2', '$3'}}, '$4', '$5'}})
             end,

    %% Hung brokers would otherwise time out one after the other.
    Rows = [ mqctl_errors:or_else(fun() -> Select(Broker) end, [])
             || {ok, Broker} <- erpc:multicall([node() | nodes()], erlang, node, [], 1000) ],
    Consumers = lists:ukeysort(1, lists:append(Rows)),
    mqctl_columns:match(Consumers,
                        {{{'$1', '$2', '_'}, '$3', '$4'}, [], [{{'$1', '$2', '$3', '$4'}}]}).


%% Channels with unacknowledged deliveries or an open transaction. If there are many channels, the
%% ones that look idle in the statistics are skipped.
-spec pending() -> [map()].
pending() ->
    All = mqctl_metrics:select(channel_created, #{channel => '$1'}, [], '$1'),
    Idle = [ Channel
             || length(All) > 200,
                {Channel, Facts} <- mqctl_metrics:all_facts(channel_metrics),
                lists:member({messages_unacknowledged, 0}, Facts) andalso
                lists:member({transactional, false}, Facts) ],

    Deadline = erlang:monotonic_time(millisecond) + 3000,
    [ Row
      || Channel <- All -- Idle,
         erlang:monotonic_time(millisecond) < Deadline,
         Row <- pending_in(Channel) ].


pending_in(Channel) ->
    case ask(Channel, [messages_unacknowledged, messages_uncommitted]) of
        [{_, Unacked}, {_, Uncommitted}] when Unacked +
                                              Uncommitted > 0 ->
            [#{
               channel => hd(ids([Channel])),
               held => held(Channel, Unacked),
               uncommitted => Uncommitted,
               bytes => bytes(Channel)
              }];
        _ ->
            []
    end.


%% Returns an empty list if the channel doesn't respond within half a second.
-spec ask(pid(), [atom()]) -> [{atom(), term()}].
ask(Channel, Keys) ->
    try gen_server2:call(Channel, {{info, Keys}, erlang:monotonic_time(millisecond) + 500}, 500) of
        {ok, Facts} -> Facts;
        _ -> []
    catch
        exit:_ -> []
    end.


bytes(Channel) ->
    case process_info(Channel, [memory, binary]) of
        [{memory, Heap}, {binary, Binaries}] ->
            Heap + lists:sum(element(2, lists:unzip3(lists:ukeysort(1, Binaries))));
        undefined -> 0
    end.


%% The queue and time of each delivery. That takes a copy of the channel's state, so huge ones are
%% skipped.
held(_Channel, Unacked) when Unacked =:= 0; Unacked > 100000 ->
    [];
held(Channel, _Unacked) ->
    Read = fun() -> mqctl_errors:or_else(fun() -> held(Channel) end, []) end,
    mqctl_errors:if_known(heldMessages, Read, []).


held(Channel) ->
    ByQueue = mqctl_columns:match(mqctl_client_state:deliveries(Channel),
                                  {{'$1', '$2', '$3'}, [], [{{'$1', {{'$2', '$3'}}}}]}),
    Groups = sofs:to_external(sofs:relation_to_family(sofs:relation(ByQueue))),
    [ #{
        queue => hd(mqctl_text:resource_names([Queue])),
        messages => length(Times),
        oldest => age(hd(Times)),
        newest => age(lists:last(Times))
       }
      || {Queue, Times} <- Groups ].


%% In seconds. RabbitMQ 3.10 records wall-clock time. Later versions record monotonic time, which is
%% negative.
age({Time, _Tag}) when Time > 0 -> max(os:system_time(millisecond) - Time, 0) div 1000;
age({Time, _Tag}) -> (erlang:monotonic_time(millisecond) - Time) div 1000.
