%% Message counts for the queues that this broker leads, and the settings that explain them.
%%
%% RabbitMQ's statistics cover all queues for free but are up to five seconds old, so the largest
%% queues are also queried directly.
-module(mqctl_depths).

-export([select/1, read/1, are_empty/1, listed/2, describe/3, average_sizes/1]).


%% `Selection` is `none`, `all`, `active` (queues with messages or consumers), `notable` (active
%% queues plus those with limits or a dead-letter exchange), or `#{named}`. Every broker also
%% reports the queues on brokers that are down.
-spec select(binary() | map()) -> map().
select(<<"none">> = Selection) ->
    #{selection => Selection, count => 0, records => #{}, asked => []};
select(Selection) when is_binary(Selection) ->
    mqctl_queues:with_room_for_all(fun() -> without_idle(candidates(Selection)) end);
select(Selection) ->
    candidates(Selection).


candidates(Selection) ->
    All = mqctl_queues:all(),
    Rows = lists:zip(lists:map(fun amqqueue:get_name/1, All), lists:map(fun amqqueue:qnode/1, All)),
    Name =
        case Selection of
            #{<<"named">> := Text} -> mqctl_text:to_bytes(Text);
            _ -> '_'
        end,
    Guards = [ {'=/=', '$1', Peer} || Peer <- nodes() ],
    Own = mqctl_columns:filter(All, Rows, {{resource, '_', queue, Name}, '$1'}, Guards),
    Records = maps:from_list(lists:zip(lists:map(fun amqqueue:get_name/1, Own), Own)),

    Sizes = from_statistics(fun() -> negated_sizes() end),
    {_, BySize} = lists:unzip(lists:sort(Sizes)),
    Names = maps:keys(Records),
    Unmeasured = Names -- BySize,
    Largest = lists:sublist(BySize -- (BySize -- Names), 200),
    #{
      selection => Selection,
      count => length(All),
      records => Records,
      asked => Largest ++ Unmeasured
     }.


%% These sort with the largest queue first.
negated_sizes() ->
    Columns = #{queue => '$1', messages => '$2'},
    mqctl_metrics:select(queue_coarse_metrics, Columns, [], {{{'-', 0, '$2'}, '$1'}}).


%% On a large broker, most queues are idle. Only their names are kept, in case they become active
%% during the sample. A list of all queues also needs their types.
without_idle(#{selection := <<"all">>, records := Records, asked := Asked} = Candidates) ->
    Candidates#{records := maps:with(Asked, Records), all => names_and_types(Records)};
without_idle(#{selection := Selection, records := Records, asked := Asked} = Candidates) ->
    Configured = lists:append([ configured(Records) || Selection =:= <<"notable">> ]),
    Kept = maps:with(Asked ++ Configured ++ active_in_statistics(), Records),
    Candidates#{
      records := Kept,
      configured => Configured,
      idle => maps:keys(Records) -- maps:keys(Kept)
     }.


active_in_statistics() ->
    Consumed = fun() -> mqctl_metrics:select(consumer_created, #{queue => '$1'}, [], '$1') end,
    {NonEmpty, _Messages} = lists:unzip(from_statistics(fun() -> non_empty() end)),
    NonEmpty ++ from_statistics(Consumed).


non_empty() ->
    Columns = #{queue => '$1', messages => '$2'},
    mqctl_metrics:select(queue_coarse_metrics, Columns, [{'>', '$2', 0}], {{'$1', '$2'}}).


%% A queue without statistics is queried directly.
from_statistics(Read) ->
    mqctl_errors:if_known(queueStatistics, Read, []).


%% The average size of the messages in each queue, for at most `Limit` queues.
-spec average_sizes(pos_integer() | infinity) -> [{tuple(), non_neg_integer()}].
average_sizes(Limit) ->
    NonEmpty = non_empty(),
    {Names, Counts} = lists:unzip(lists:sublist(NonEmpty, min(Limit, length(NonEmpty)))),
    Totals = mqctl_metrics:map_facts(
               queue_metrics, Names, fun(Facts) -> proplists:get_value(message_bytes, Facts) end),
    [ {Name, Bytes div Count}
      || {Name, Count, Bytes} <- lists:zip3(Names, Counts, Totals), is_integer(Bytes) ].


%% Returns the counts of each queried queue, with a timestamp in milliseconds.
-spec read(map()) -> #{tuple() => {map() | null, integer()}}.
read(#{records := Records, asked := Names}) ->
    maps:from_list(ask(maps:to_list(maps:with(Names, Records)), 2)).


%% A hung queue would block the rest, so the queries run in a separate process that can be killed.
ask(Queues, Attempts) when Queues =:= []; Attempts =:= 0 ->
    [];
ask(Queues, Attempts) ->
    Caller = self(),
    Ask = fun({_, Queue}) ->
                  Caller !
                      {self(),
                       mqctl_errors:attempt(fun() -> mqctl_queues:counts(Queue) end),
                       erlang:monotonic_time(millisecond)}
          end,
    Asker = spawn(lists, foreach, [Ask, Queues]),

    Await = fun(_Queue, {silent, Answers}) ->
                    {silent, Answers};
               ({Name, _}, {answering, Answers}) ->
                    receive
                        {Asker, {ok, Counts}, Time} ->
                            {answering, [{Name, {Counts, Time}} | Answers]};
                        {Asker, {failed, Reason}, Time} ->
                            mqctl_errors:mark_unavailable(messageCounts, Reason),
                            {answering, [{Name, {null, Time}} | Answers]}
                    after
                        500 ->
                            {silent, Answers}
                    end
            end,
    {_, Answered} = lists:foldl(Await, {answering, []}, Queues),
    exit(Asker, kill),
    Answered ++ ask(lists:nthtail(min(length(Answered) + 1, length(Queues)), Queues), Attempts - 1).


-spec are_empty(map()) -> boolean().
are_empty(Depths) ->
    [] =:= [ Counts || {#{} = Counts, _} <- maps:values(Depths), mqctl_queues:total(Counts) > 0 ].


%% The records of the queues that the selection covers, given the last reading.
-spec listed(map(), map()) -> #{tuple() => tuple()}.
listed(#{records := Records, asked := Asked, configured := Configured, idle := Idle}, After) ->
    Unanswered = Asked -- maps:keys(After),
    Unused = #{ready => 0, unacked => 0, delayed => 0, consumers => 0},
    InUse =
        mqctl_columns:match(maps:to_list(After),
                            {{'$1', {'$2', '_'}},
                             [{'=/=', '$2', {const, Unused}}],
                             ['$1']}),
    Active = Unanswered ++ InUse ++ active_in_statistics(),

    Woken = Idle -- (Idle -- Active),
    Lookups = lists:zip(Woken, lists:map(fun rabbit_amqqueue:lookup/1, Woken)),
    Found = mqctl_columns:match(Lookups, {{'$1', {ok, '$2'}}, [], [{{'$1', '$2'}}]}),
    maps:merge(maps:with(Active ++ Configured, Records), maps:from_list(Found));
listed(#{records := Records}, _After) ->
    Records.


-spec describe(map(), map(), map()) -> [map()].
describe(#{all := All}, Before, After) ->
    rows(All, Before, After);
describe(#{selection := <<"active">>, listed := Selected}, Before, After) ->
    rows(names_and_types(Selected), Before, After);
describe(#{selection := Selection, listed := Selected}, Before, After) ->
    Queues = maps:values(Selected),
    Rows = rows(names_and_types(Selected), Before, After),
    Known = lists:zipwith(fun maps:merge/2, Rows, configurations(Queues)),
    Names = maps:keys(Selected),
    Sizes = mqctl_errors:if_known(queueStatistics,
                                  fun() -> sizes(Names) end,
                                  lists:duplicate(length(Names), null)),
    [ maps:merge(Row#{size => Size}, details(Queue, Row, is_map(Selection)))
      || {Queue, Row, Size} <- lists:zip3(Queues, Known, Sizes) ].


%% One search covers the arguments and both policies. Quorum queues have a delivery limit by
%% default. Searching all queues in one pass first saves time, unless their arguments are too large
%% to copy.
configured(Records) ->
    Words = binary:compile_pattern(
              [<<"dead-letter-exchange">>, <<"max-length">>, <<"rabbit_quorum_queue">>]),
    case erlang:external_size(Records) < 16 bsl 20 andalso
         binary:match(term_to_binary(Records), Words) of
        nomatch -> [];
        _ ->
            [ Name
              || {Name, Queue} <- maps:to_list(Records),
                 binary:match(term_to_binary(Queue), Words) =/= nomatch ]
    end.


names_and_types(Records) ->
    Queues = maps:values(Records),
    Types = mqctl_columns:once_per_key(fun(Queue) -> mqctl_queues:type(Queue) end,
                                       lists:map(fun amqqueue:get_type/1, Queues),
                                       Queues),
    lists:zip(maps:keys(Records), Types).


%% Columns for all queues at once would make the heap grow, and the VM keeps the old heaps around.
rows(Queues, Before, After) when length(Queues) > 1000 ->
    {First, Rest} = lists:split(1000, Queues),
    rows(First, Before, After) ++ rows(Rest, Before, After);
rows(Queues, Before, After) ->
    {Names, Types} = lists:unzip(Queues),
    Answers = maps:from_list(mqctl_columns:match(maps:to_list(After),
                                                 {{'$1', {'$2', '_'}}, [], [{{'$1', '$2'}}]})),
    Recent = maps:from_list(from_statistics(fun() -> recent_counts(Names) end)),
    Counts = mqctl_columns:lookup(Names, maps:merge(Recent, Answers), null),
    Growth = mqctl_columns:lookup(Names, growth(Before, After), null),

    Columns = lists:zip3(mqctl_text:resource_names(Names), Types, lists:zip(Counts, Growth)),
    mqctl_columns:match(Columns,
                        {{'$1', '$2', {'$3', '$4'}},
                         [],
                         [#{id => '$1', type => '$2', counts => '$3', growth => '$4'}]}).


%% Skips queues that have no statistics yet.
recent_counts(Names) ->
    Columns = #{queue => '$1', ready => '$2', unacked => '$3', messages => '$4'},

    %% A match specification has no `max`, and the figures aren't read at the same moment.
    Rest = {'-', '$4', {'+', '$2', '$3'}},
    Delayed = {'div', {'+', Rest, {abs, Rest}}, 2},
    Row = {{'$1', ['$2', '$3', Delayed]}},
    Rows = mqctl_metrics:lookup(queue_coarse_metrics, Names, Columns, Row),
    {Measured, _} = lists:unzip(Rows),
    CountConsumers = fun(Facts) -> proplists:get_value(consumers, Facts, 0) end,
    Consumers = mqctl_metrics:map_facts(queue_metrics, Measured, CountConsumers),

    Counts = #{ready => '$2', unacked => '$3', delayed => '$4', consumers => '$5'},
    mqctl_columns:match(lists:zip(Rows, Consumers),
                        {{{'$1', ['$2', '$3', '$4']}, '$5'}, [], [{{'$1', Counts}}]}).


%% Messages per second, for queues that responded both times.
growth(Before, After) ->
    Readings = lists:zip3(maps:keys(After),
                          mqctl_columns:lookup(maps:keys(After), Before, none),
                          maps:values(After)),
    Pattern = {'$1', {#{ready => '$2', unacked => '$3'}, '$4'},
                     {#{ready => '$5', unacked => '$6'}, '$7'}},
    Changes = mqctl_columns:match(
                Readings,
                {Pattern,
                 [],
                 [{{'$1', {'-', {'+', '$5', '$6'}, {'+', '$2', '$3'}}, {'-', '$7', '$4'}}}]}),
    maps:from_list([ {Name, Messages * 1000 / max(Milliseconds, 1)}
                     || {Name, Messages, Milliseconds} <- Changes ]).


%% What follows from a queue's type, arguments and policies. Most queues share those with many
%% others.
configurations(Queues) ->
    Policies = lists:zip(lists:map(fun amqqueue:get_policy/1, Queues),
                         lists:map(fun amqqueue:get_operator_policy/1, Queues)),
    Keys = lists:zip3(lists:map(fun amqqueue:get_type/1, Queues),
                      lists:map(fun amqqueue:get_arguments/1, Queues),
                      Policies),
    mqctl_columns:once_per_key(fun(Queue) -> configuration(Queue) end, Keys, Queues).


configuration(Queue) ->
    Settings = mqctl_queues:settings(Queue),
    #{
      settings => Settings,
      atMostOnce => mqctl_dead_letters:describe(Queue, Settings),
      policies => [ mqctl_text:from_bytes(Policy)
                    || Policy <- [rabbit_policy:name(Queue), rabbit_policy:name_op(Queue)],
                       is_binary(Policy) ]
     }.


details(Queue, Row, IsNamed) ->
    Name = amqqueue:get_name(Queue),
    Counts = map_get(counts, Row),
    IsUnconsumed =
        is_map(Counts) andalso map_get(ready, Counts) > 0 andalso map_get(consumers, Counts) =:= 0,
    #{
      deadLetterTargets => dead_letter_targets(Name, IsUnconsumed andalso map_get(settings, Row)),
      bindings => [ [mqctl_text:from_bytes(Exchange), mqctl_text:from_bytes(Key)]
                    || IsNamed orelse IsUnconsumed,
                       {{resource, _, _, Exchange}, Key, _, _} <- mqctl_bindings:to(Name) ],
      owner => hd([ hd(mqctl_channels:ids([Owner]))
                    || Owner <- [amqqueue:get_exclusive_owner(Queue)], is_pid(Owner) ] ++ [null]),
      members =>
          [ [Broker, Role]
            || IsNamed, map_get(type, Row) =/= other, {Broker, Role} <- mqctl_queues:roles(Queue) ],
      autoDelete => amqqueue:is_auto_delete(Queue)
     }.


sizes(Names) ->
    Columns = #{queue => '$1', messages => '$2'},
    Counts =
        maps:from_list(mqctl_metrics:lookup(queue_coarse_metrics, Names, Columns, {{'$1', '$2'}})),
    Items = [message_bytes, memory, message_bytes_ram, messages_ram],
    Figures = mqctl_metrics:map_facts(
                queue_metrics, Names, fun(Facts) -> mqctl_columns:integers(Items, Facts) end),

    Size =
        #{messages => '$1', bytes => '$2', memory => {'+', '$3', '$4'}, messagesInMemory => '$5'},
    mqctl_columns:match(lists:zip(mqctl_columns:lookup(Names, Counts, 0), Figures),
                        {{'$1', ['$2', '$3', '$4', '$5']}, [], [Size]}).


%% The queues that dead letters can reach, or `null` if that depends on the message or on other
%% exchanges.
dead_letter_targets(_Name,
                    #{<<"dead-letter-exchange">> := <<>>, <<"dead-letter-routing-key">> := Key}) ->
    [Key];
dead_letter_targets({resource, Vhost, _, _}, #{<<"dead-letter-exchange">> := Exchange})
  when is_binary(Exchange), Exchange =/= <<>> ->
    Bindings = mqctl_bindings:from(rabbit_misc:r(Vhost, exchange, mqctl_text:to_bytes(Exchange))),
    Queues = [ mqctl_text:from_bytes(Queue) || {_, _, {resource, _, queue, Queue}, _} <- Bindings ],
    case length(Queues) =:= length(Bindings) of
        true -> lists:usort(Queues);
        false -> null
    end;
dead_letter_targets(_Name, _Settings) ->
    null.
