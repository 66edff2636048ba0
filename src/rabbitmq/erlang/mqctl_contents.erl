%% What a cluster stores: its virtual hosts, its durable queues and their messages. mqctl reads this
%% before and after every change, so it has to be fast. The interpreter is slow, which is why the
%% code works on whole lists with compiled functions, and why it describes queues in groups.
-module(mqctl_contents).

-export([read/1, ask_classic/3, ask_quorum/2]).


-spec read(map()) -> map().
read(_Input) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Queues = lists:filter(fun amqqueue:is_durable/1, mqctl_queues:shared()),

    Brokers = [ Broker
                || Broker <- mqctl_versions:members(), lists:member(Broker, [node() | nodes()]) ],
    Counts = lists:foldl(fun maps:merge/2, #{}, [ counts_on(Broker, Queues) || Broker <- Brokers ]),
    Groups = [ {describe(Group, Counts), Group}
               || {_Traits, Group} <- group_by(traits(Queues), Queues) ],
    #{
      brokers => Brokers,
      vhosts => mqctl_text:all_from_bytes(rabbit_vhost:list_names()),
      groups => [ Description || {Description, _} <- Groups ],
      expiries =>
          expiries(lists:append([ lists:zip(Group, Sizes)
                                  || {#{hasTtl := true, counts := Sizes}, Group} <- Groups ])),
      database => mqctl_errors:optional(database, fun() -> database(Brokers) end, #{}),
      %% This comes last, so that it includes every delivery that has affected the counts.
      activity => mqctl_activity:sample(#{})
     }.


database(Brokers) ->
    Boots = [ {Broker, mqctl_errors:or_null(fun() -> boots(Broker) end)} || Broker <- Brokers ],
    #{
      id => mqctl_errors:or_null(fun() -> cluster_id() end),
      boots => maps:from_list([ {Broker, Count} || {Broker, Count} <- Boots, is_integer(Count) ])
     }.


cluster_id() ->
    case rabbit_runtime_parameters:value_global(internal_cluster_id) of
        not_found -> null;
        Id -> erlang:phash2(Id)
    end.


%% RabbitMQ counts its boots in a file, to keep message IDs unique.
boots(Broker) ->
    {ok, [Serial]} = ask(Broker, file, consult, [ask(Broker, rabbit_guid, filename, [])]),
    Serial.


%% These determine everything that `describe` reports about a group as a whole.
traits(Queues) ->
    Column = fun(Function) -> lists:map(fun amqqueue:Function/1, Queues) end,
    ArgumentNames = lists:map(fun proplists:get_keys/1, Column(get_arguments)),
    lists:zip3(lists:zip3(Column(get_vhost), Column(get_type), Column(qnode)),
               lists:zip(Column(get_policy), Column(get_operator_policy)),
               lists:zip(Column(is_auto_delete), ArgumentNames)).


group_by(Keys, Values) ->
    sofs:to_external(sofs:relation_to_family(sofs:relation(lists:zip(Keys, Values)))).


describe([First | _] = Queues, Counts) ->
    Settings = mqctl_queues:settings(First),
    HasAny = fun(Keys) -> maps:with(Keys, Settings) =/= #{} end,

    Resources = lists:map(fun amqqueue:get_name/1, Queues),
    #{
      vhost => mqctl_text:from_bytes(amqqueue:get_vhost(First)),
      type => mqctl_queues:type(First),
      broker => amqqueue:qnode(First),
      isTemporary => amqqueue:is_auto_delete(First) orelse HasAny([<<"expires">>]),
      hasTtl => HasAny([<<"message-ttl">>]),
      hasLimit => HasAny([<<"max-length">>, <<"max-length-bytes">>]),
      hasDeadLetterExchange => HasAny([<<"dead-letter-exchange">>]),
      names => mqctl_text:all_from_bytes(
                 mqctl_columns:match(Resources, {{resource, '_', '_', '$1'}, [], ['$1']})),
      counts => mqctl_columns:lookup(Resources, Counts, null)
     }.


%% The seconds until each queue's oldest message expires. This takes a call per queue, so it only
%% covers the longest ones.
expiries(Counted) ->
    Longest = lists:sublist(
                lists:sort(mqctl_columns:match(
                             Counted,
                             {{'$1', ['$2' | '_']}, [{'>', '$2', 0}], [{{{'-', 0, '$2'}, '$1'}}]})),
                100),
    Now = os:system_time(millisecond),
    [ [hd(mqctl_text:resource_names([amqqueue:get_name(Queue)])), max(Time - Now, 0) div 1000]
      || {_, Queue} <- Longest,
         os:system_time(millisecond) < Now + 1000,
         Time <- [first_expiry(Queue)],
         is_integer(Time) ].


%% A queue that isn't listed may expire at any time.
first_expiry(Queue) ->
    Read = fun() -> mqctl_errors:or_null(fun() -> mqctl_expiry:first_message(Queue) end) end,
    mqctl_errors:if_known(Read, null).


%% Returns `[Messages, Consumers]` for each responsive queue that this broker leads, followed by how
%% many of the messages are dead letters, if it can have any. Unacknowledged messages don't count.
%% Queries the queues directly, because the statistics are up to five seconds old.
counts_on(Broker, Queues) ->
    Counters = [fun() -> classic_counts(Broker, Queues) end,
                fun() -> quorum_counts(Broker, Queues) end,
                fun() -> stream_counts(Broker) end],
    maps:from_list(lists:append([ Counts
                                  || Counter <- Counters,
                                     Counts <- [mqctl_errors:or_null(Counter)],
                                     Counts =/= null ])).


%% Only persistent messages count, because a restart drops the others.
classic_counts(Broker, Queues) ->
    Items = [messages_persistent, messages_unacknowledged, consumers],
    Answers = ask_classic(Broker, Queues, Items),
    Answer = {'_', {ok, [{name, '$1'}, {'_', '$2'}, {'_', '$3'}, {'_', '$4'}]}},
    mqctl_columns:match(Answers, {Answer, [], [{{'$1', [{'-', '$2', '$3'}, '$4']}}]}).


%% Asks the classic queues on this broker for their names and these items.
-spec ask_classic(node(), [tuple()], [atom()]) -> [{pid(), {ok, [{atom(), term()}]}}].
ask_classic(Broker, Queues, Items) ->
    Pids = lists:map(fun amqqueue:get_pid/1, Queues),
    Local = mqctl_columns:match(
              Pids, {'$1', [{is_pid, '$1'}, {'=:=', {node, '$1'}, {const, Broker}}], ['$1']}),
    Streams = lists:map(fun amqqueue:get_pid/1, mqctl_queues:streams()),

    %% `delegate` skips a queue that fails, whereas `rabbit_amqqueue:info` would fail with it.
    Question = {gen_server2, call, [{info, [name | Items]}, 2000]},
    {Answers, _Failures} = ask(Broker, delegate, invoke, [Local -- Streams, Question]),
    Answers.


quorum_counts(Broker, Queues) ->
    Overview = #{num_messages => '$2', num_checked_out => '$3', num_consumers => '$4'},
    Counts = [{'-', '$2', '$3'}, '$4'],
    Clause =
        fun(Pattern, Result) -> {{'$1', {ok, {'_', Pattern}, '_'}}, [], [{{'$1', Result}}]} end,
    Clauses = [Clause(Overview#{num_discarded => '$5', num_discard_checked_out => '$6'},
                      Counts ++ [{'+', '$5', '$6'}]),
               Clause(Overview, Counts)],
    ets:match_spec_run(ask_quorum(Broker, Queues), ets:match_spec_compile(Clauses)).


%% The name and overview of each quorum queue that this broker leads. A follower may not have
%% applied its log yet, and would report too few messages.
-spec ask_quorum(node(), [tuple()]) -> [{tuple(), term()}].
ask_quorum(Broker, Queues) ->
    Rows = lists:zip(lists:map(fun amqqueue:get_pid/1, Queues),
                     lists:map(fun amqqueue:get_name/1, Queues)),
    ByServer =
        maps:from_list(mqctl_columns:match(Rows, {{{'$1', '_'}, '$2'}, [], [{{'$1', '$2'}}]})),
    Roles = maps:to_list(mqctl_raft_members:roles(Broker, maps:keys(ByServer))),
    Leaders = mqctl_columns:match(Roles, {{'$1', leader}, [], ['$1']}),
    {Names, Resources} = lists:unzip(maps:to_list(maps:with(Leaders, ByServer))),

    Each = fun(Value) -> lists:duplicate(length(Names), Value) end,
    Answers = ask(Broker,
                  lists,
                  zipwith3,
                  [fun ra:local_query/3,
                   lists:zip(Names, Each(Broker)),
                   Each(fun rabbit_fifo:overview/1),
                   Each(2000)]),
    lists:zip(Resources, Answers).


%% For a stream, this is the number of messages ever written, which neither consumers nor retention
%% can reduce.
stream_counts(Broker) ->
    Counters = maps:to_list(mqctl_versions:stream_counters(Broker)),
    mqctl_columns:match(
      Counters, {{{osiris_writer, '$1'}, #{offset => '$2'}}, [], [{{'$1', [{'+', '$2', 1}, 0]}}]}).


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 5000).
