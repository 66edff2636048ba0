%% What each channel on this broker publishes, consumes and holds, based on the
%% `rabbit_core_metrics` tables.
-module(mqctl_channels).

-export([ids/1, counters/0, flows/3, consumers/0, local_consumers/0, pending/0, ask/2]).


%% These identify channels or connections within a single response.
-spec ids([pid()]) -> [binary()].
ids(Pids) ->
    lists:map(fun erlang:list_to_binary/1, lists:map(fun erlang:pid_to_list/1, Pids)).


%% Channels keep counters only if `collect_statistics` is `fine`, which the management and
%% Prometheus plugins both set.
-spec counters() -> #{{atom(), pid(), Resource :: tuple(), Exchange :: term()} => pos_integer()}.
counters() ->
    %% `get`, `get_no_ack`, `deliver`, `deliver_no_ack`, `redeliver`, `ack`
    Deliveries = {{'$1', '$2'}, '$3', '$4', '$5', '$6', '$7', '$8', '_', '_'},
    WithoutAck = {'+', '$4', '$6'},
    Counters =
        [{published, channel_queue_exchange_metrics, {{'$1', {'$2', '$3'}}, '$4', '_'}, '$3', '$4'},
         {unroutable,
          channel_exchange_metrics,
          {{'$1', '$2'}, '_', '_', '_', '$3', '_'},
          any,
          '$3'},
         {delivered, channel_queue_metrics, Deliveries, any, {'+', {'+', '$3', '$5'}, WithoutAck}},
         {acknowledged, channel_queue_metrics, Deliveries, any, {'+', '$8', WithoutAck}},
         {redelivered, channel_queue_metrics, Deliveries, any, '$7'}],
    maps:from_list(
      lists:append(
        [ ets:select(Table, [{Row, [{'>', Value, 0}], [{{{{Kind, '$1', '$2', Exchange}}, Value}}]}])
          || {Kind, Table, Row, Exchange, Value} <- Counters ])).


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
    Local = [{{{'$1', '$2', '$3'}, '_', '_', '$4', '_', '_', '$5'},
              [{'=:=', {node, '$2'}, node()}],
              [{{{{'$1', '$2', '$3'}}, '$4', '$5'}}]}],
    Replies = erpc:multicall([node() | nodes()], ets, select, [consumer_created, Local], 1000),
    Consumers = lists:ukeysort(1, lists:append([ Rows || {ok, Rows} <- Replies ])),
    mqctl_columns:match(Consumers,
                        {{{'$1', '$2', '_'}, '$3', '$4'}, [], [{{'$1', '$2', '$3', '$4'}}]}).


%% Channels with unacknowledged deliveries or an open transaction. If there are many channels, the
%% ones that look idle in the statistics are skipped.
-spec pending() -> [map()].
pending() ->
    All = ets:select(channel_created, [{{'$1', '_'}, [], ['$1']}]),
    Idle = [ Channel
             || length(All) > 200,
                {Channel, Facts} <- ets:tab2list(channel_metrics),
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


%% The queue and time of each delivery are only available in the channel state (element 6, from
%% RabbitMQ 3.8 to 4.3). Copying it takes about 200 bytes per delivery, so huge states are skipped.
held(_Channel, Unacked) when Unacked =:= 0; Unacked > 100000 ->
    [];
held(Channel, _Unacked) ->
    mqctl_errors:or_else(fun() -> held(Channel) end, []).


held(Channel) ->
    [State] = [ Field
                || Field <- tuple_to_list(sys:get_state(Channel, 500)), element(1, Field) =:= ch ],
    Deliveries = mqctl_versions:pending_acks(lqueue:to_list(element(6, State))),
    ByQueue = ets:match_spec_compile(
                [{{pending_ack, '$1', '_', '$2', '$3', '_'}, [], [{{'$3', {{'$2', '$1'}}}}]}]),
    Groups = sofs:to_external(
               sofs:relation_to_family(sofs:relation(ets:match_spec_run(Deliveries, ByQueue)))),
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
