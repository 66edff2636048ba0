%% Reads RabbitMQ's metrics tables by column name. A pattern that no longer fits its table would
%% just match nothing, so each table's shape is checked before its first use.
-module(mqctl_metrics).

-export([select/4, select/5, lookup/4, count/2]).
-export([all_facts/1, facts/2, map_facts/3, fold_facts/4, estimate_queues/0]).

%% A match specification's pattern for each column of interest, such as `#{queue => '$1'}`.
-type columns() :: #{atom() => term()}.

%% The items of `rabbitmqctl list_connections`, `list_channels` or `list_queues`.
-type facts() :: [{atom(), term()}].


%% Source: RabbitMQ, `rabbit_core_metrics`, from 3.8 to 4.4.
layout(connection_created) ->
    {connection, facts};
layout(connection_coarse_metrics) ->
    {connection, received_bytes, sent_bytes, reductions, is_deleted};
layout(connection_churn_metrics) ->
    {broker, opened_connections, closed_connections, opened_channels, closed_channels,
             declared_queues, created_queues, deleted_queues};
layout(channel_created) ->
    {channel, facts};
layout(channel_metrics) ->
    {channel, facts};
layout(channel_exchange_metrics) ->
    {{channel, exchange}, published, confirmed, returned, dropped, is_deleted};
layout(channel_queue_exchange_metrics) ->
    {{channel, {queue, exchange}}, published, is_deleted};
layout(channel_queue_metrics) ->
    setelement(1, layout(queue_delivery_metrics), {channel, queue});
layout(queue_delivery_metrics) ->
    {queue, got, got_without_ack, delivered, delivered_without_ack, redelivered, acknowledged,
            got_nothing, is_deleted};
layout(consumer_created) ->
    {{queue, channel, tag}, is_exclusive, needs_ack, prefetch, is_active, status, arguments};
layout(queue_metrics) ->
    {queue, facts, is_deleted};
layout(queue_coarse_metrics) ->
    {queue, ready, unacked, messages, reductions}.


-spec select(atom(), columns(), list(), term()) -> list().
select(Table, Columns, Guards, Result) ->
    select(node(), Table, Columns, Guards, Result).


-spec select(node(), atom(), columns(), list(), term()) -> list().
select(Broker, Table, Columns, Guards, Result) ->
    Clause = {pattern(checked_layout(Broker, Table), Columns), Guards, [Result]},
    ask(Broker, ets, select, [Table, [Clause]]).


%% Like `select`, for the rows with these keys.
-spec lookup(atom(), list(), columns(), term()) -> list().
lookup(Table, Keys, Columns, Result) ->
    Clause = {pattern(checked_layout(node(), Table), Columns), [], [Result]},
    Rows = lists:zipwith(fun ets:lookup/2, lists:duplicate(length(Keys), Table), Keys),
    mqctl_columns:match(lists:append(Rows), Clause).


-spec count(node(), atom()) -> non_neg_integer().
count(Broker, Table) ->
    checked_layout(Broker, Table),
    ask(Broker, ets, info, [Table, size]).


-spec all_facts(connection_created | channel_created | channel_metrics) -> [{pid(), facts()}].
all_facts(Table) ->
    checked_layout(node(), Table),
    ets:tab2list(Table).


%% Empty if the table has no such key.
-spec facts(atom(), term()) -> facts().
facts(Table, Key) ->
    hd(map_facts(Table, [Key], fun lists:flatten/1)).


%% Applies the fun to the facts of each key. A queue's facts take 2 KB, so they're read one by one.
-spec map_facts(atom(), list(), fun((facts()) -> Result)) -> [Result].
map_facts(Table, Keys, Fun) ->
    checked_layout(node(), Table),
    [ case ets:lookup(Table, Key) of
          [Row] -> Fun(element(2, Row));
          [] -> Fun([])
      end || Key <- Keys ].


%% Folds over the facts of 200 rows at a time, because client properties can be arbitrarily large.
-spec fold_facts(node(), connection_created, fun(([facts()], Sofar) -> Sofar), Sofar) -> Sofar.
fold_facts(Broker, Table, Fun, Start) ->
    Keys = select(Broker, Table, #{connection => '$1'}, [], '$1'),
    Fold = fun(Chunk, Sofar) ->
                   Clauses = [ {{Key, '$1'}, [], ['$1']} || Key <- Chunk ],
                   Fun(ask(Broker, ets, select, [Table, Clauses]), Sofar)
           end,
    lists:foldl(Fold, Start, chunks(Keys)).


chunks([]) ->
    [];
chunks(Keys) ->
    Chunk = lists:sublist(Keys, 200),
    [Chunk | chunks(lists:nthtail(length(Chunk), Keys))].


%% Only for sizing a heap, so it doesn't matter if a release has neither table.
-spec estimate_queues() -> non_neg_integer().
estimate_queues() ->
    Sizes = [ ets:info(Table, size) || Table <- [rabbit_khepri_queue, rabbit_queue] ],
    lists:max([0 | lists:filter(fun erlang:is_integer/1, Sizes)]).


pattern(Name, Columns) when is_atom(Name) ->
    maps:get(Name, Columns, '_');
pattern(Names, Columns) ->
    list_to_tuple([ pattern(Name, Columns) || Name <- tuple_to_list(Names) ]).


checked_layout(Broker, Table) ->
    Key = {mqctl_table, Broker, Table},
    get(Key) =:= undefined andalso put(Key, check(Broker, Table, layout(Table))),
    get(Key).


%% All rows of a table are alike, so one is enough.
check(Broker, Table, Layout) ->
    Clauses = [{pattern(Layout, #{}), [], [true]}, {'_', [], [false]}],
    case ask(Broker, ets, info, [Table, size]) =/= undefined andalso
         ask(Broker, ets, select, [Table, Clauses, 1]) of
        '$end_of_table' ->
            Layout;
        {[true], _Continuation} ->
            Layout;
        _ ->
            %% The tables only exist while RabbitMQ runs.
            ask(Broker, rabbit, is_running, []) orelse
            mqctl_errors:fail("the broker is not running"),
            mqctl_errors:unknown_layout("the table `~s`", [Table])
    end.


%% `erpc` would copy a local result.
ask(Broker, Module, Function, Arguments) when Broker =:= node() ->
    apply(Module, Function, Arguments);
ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 2000).
