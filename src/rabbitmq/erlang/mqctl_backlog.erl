%% The messages that may not outlast a broker's stop: transient ones, and those in queues with a
%% timer, which keeps running while brokers are down.
-module(mqctl_backlog).

-export([read/1]).


%% Gives consumers up to `seconds` to catch up. Leaves out exclusive and auto-delete queues, which
%% belong to their clients, and the queues that don't respond.
-spec read(map()) -> map().
read(#{<<"seconds">> := Seconds}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Began = erlang:monotonic_time(millisecond),
    Shared = mqctl_queues:shared(),
    AreAutoDelete = lists:map(fun amqqueue:is_auto_delete/1, Shared),
    Queues = mqctl_columns:filter(Shared, AreAutoDelete, false, []),
    Records = by_name(Queues),
    Expiring = mentioning(<<"expires">>, Queues),
    DeadLettering = mentioning(<<"dead-letter-exchange">>, Queues),
    Timed = maps:values(by_name(Expiring ++ DeadLettering)),

    Connected = [ Broker
                  || Broker <- mqctl_versions:members(), lists:member(Broker, [node() | nodes()]) ],
    {Brokers, All} = sample(Connected, Queues, Timed),
    lists:member(node(), Brokers) orelse mqctl_errors:fail("its queues took too long to respond"),

    Relevant = maps:merge(maps:with(maps:keys(by_name(Timed)), All), with_transient(All)),
    Counts = watch(Brokers, Records, Relevant, Began + 1000 * Seconds),

    Candidates = by_name(with_messages(Expiring, Counts) ++
                         may_be_delaying(with_messages(DeadLettering, Counts))),
    Sources = describe_timed(maps:values(Candidates), Counts, Began + 45000),
    WithSettings = [ {Queue, Settings} || {Queue, Settings, _} <- Sources ],
    Routes = mqctl_queue_facts:routes(WithSettings, Queues),
    #{
      brokers => Brokers,
      version => list_to_binary(rabbit_misc:version()),
      transient => describe_transient(with_transient(Counts), Records),
      timed => [ Row || {_, _, Row} <- Sources ],
      targets => describe_targets(Routes, Records),
      routes => Routes,
      canDropRejected => lists:any(fun(Queue) -> is_at_most_once(Queue) end, DeadLettering),
      unreplicated => describe_unreplicated(Shared)
     }.


by_name(Queues) ->
    maps:from_list(lists:zip(lists:map(fun amqqueue:get_name/1, Queues), Queues)).


%% One search covers the arguments and the policies, and is much faster than `settings`.
mentioning(Word, Queues) ->
    Encoded = lists:map(fun erlang:term_to_binary/1, Queues),
    Patterns = lists:duplicate(length(Queues), binary:compile_pattern(Word)),
    Matches = lists:zipwith(fun binary:match/2, Encoded, Patterns),
    mqctl_columns:filter(Queues, Matches, {'_', '_'}, []).


with_messages(Queues, Counts) ->
    Samples = mqctl_columns:lookup(lists:map(fun amqqueue:get_name/1, Queues), Counts, none),
    mqctl_columns:filter(Queues, Samples, {'_', '$1', '_', '_'}, [{'>', '$1', 0}]).


%% A dead-letter policy often covers all queues, and few of them have messages that expire.
may_be_delaying(Queues) ->
    Find = fun() -> mqctl_errors:or_else(fun() -> mqctl_expiry:without_timer(Queues) end, []) end,
    Idle = mqctl_errors:if_known(Find, []),
    IsIdle = maps:from_list(lists:zip(Idle, lists:duplicate(length(Idle), true))),
    Pids = lists:map(fun amqqueue:get_pid/1, Queues),
    mqctl_columns:filter(Queues, mqctl_columns:lookup(Pids, IsIdle, false), false, []).


is_at_most_once(Queue) ->
    mqctl_dead_letters:is_at_most_once(Queue, mqctl_queues:settings(Queue)).


%% Returns the brokers that responded, and `{IsWaiting, Messages, Transient, Consumers}` by queue.
sample(Brokers, Classic, Quorum) ->
    Answers = [ {Broker, Rows}
                || Broker <- Brokers,
                   Rows <- [mqctl_errors:or_null(fun() -> sample_on(Broker, Classic, Quorum) end)],
                   Rows =/= null ],
    {Responding, RowLists} = lists:unzip(Answers),
    {Responding, maps:from_list(lists:append(RowLists))}.


sample_on(Broker, Classic, Quorum) ->
    Items = [messages, messages_unacknowledged, messages_persistent, consumers],
    Info = [{name, '$1'}, {'_', '$2'}, {'_', '$3'}, {'_', '$4'}, {'_', '$5'}],
    Overview = #{num_messages => '$2', num_checked_out => '$3', num_consumers => '$5'},

    %% Unacknowledged messages are in flight, up to 100 for each consumer, or for `basic.get`. A
    %% consumer without a prefetch limit can hold a whole backlog that way.
    IsHoarded = {'andalso', {'>', '$3', 100}, {'>', '$3', {'*', 100, '$5'}}},
    IsWaiting = {'orelse', {'>', '$2', '$3'}, IsHoarded},
    Row = fun(Transient) -> [{{'$1', {{IsWaiting, '$2', Transient, '$5'}}}}] end,

    mqctl_columns:match(mqctl_contents:ask_classic(Broker, Classic, Items),
                        {{'_', {ok, Info}}, [], Row({'-', '$2', '$4'})}) ++
    mqctl_columns:match(mqctl_contents:ask_quorum(Broker, Quorum),
                        {{'$1', {ok, {'_', Overview}, '_'}}, [], Row(0)}).


%% In a queue that isn't durable, no message counts as persistent.
with_transient(Counts) ->
    maps:from_list(mqctl_columns:match(maps:to_list(Counts),
                                       {{'_', {'_', '_', '$1', '_'}}, [{'>', '$1', 0}], ['$_']})).


%% Samples each queue until nothing waits in it. Consumers that keep up get there again and again.
watch(Brokers, Records, Counts, Deadline) ->
    Waiting =
        mqctl_columns:match(maps:to_list(Counts), {{'$1', {true, '_', '_', '_'}}, [], ['$1']}),
    case Waiting =/= [] andalso erlang:monotonic_time(millisecond) < Deadline of
        true ->
            timer:sleep(50),
            Queues = maps:values(maps:with(Waiting, Records)),
            {_, Later} = sample(Brokers, Queues, Queues),
            watch(Brokers, Records, maps:merge(Counts, Later), Deadline);
        false ->
            Counts
    end.


describe_transient(Counts, Records) ->
    {Names, Samples} = lists:unzip(maps:to_list(Counts)),
    Queues = mqctl_columns:lookup(Names, Records, null),
    Places = lists:zip(lists:map(fun amqqueue:qnode/1, Queues), mirrors(Queues)),

    Row = #{queue => '$1', broker => '$2', mirrors => '$3', isWaiting => '$4', messages => '$5'},
    mqctl_columns:match(lists:zip3(mqctl_text:resource_names(Names), Places, Samples),
                        {{'$1', {'$2', '$3'}, {'$4', '_', '$5', '_'}}, [], [Row]}).


%% The other brokers that have all of each queue's messages.
mirrors(Queues) ->
    Pids = mqctl_versions:mirrors(Queues),
    ToBrokers = fun(Mirrors) -> [ node(Pid) || is_list(Mirrors), Pid <- Mirrors ] end,
    mqctl_columns:once_per_key(ToBrokers, Pids, Pids).


%% This takes a call for each queue. If the broker killed it for taking too long, it would look like
%% a broker that is down.
describe_timed(Queues, Counts, Deadline) ->
    [ {Queue, Settings, Row}
      || Queue <- Queues,
         {IsWaiting, Messages, Transient, Consumers} <- [map_get(amqqueue:get_name(Queue), Counts)],
         erlang:monotonic_time(millisecond) < Deadline orelse
         mqctl_errors:fail("too many queues have messages and a timer"),
         Settings <- [mqctl_queues:settings(Queue)],
         Facts <- [mqctl_errors:or_null(fun() -> timers(Queue, Settings, Consumers) end)],
         has_timer(Facts),
         Row <- [Facts#{
                   isWaiting => IsWaiting,
                   messages => Messages,
                   transient => Transient,
                   unacked => 0
                  }] ].


timers(Queue, Settings, Consumers) ->
    Facts = mqctl_queue_facts:describe(Queue, Settings, Consumers),
    Facts#{
      firstExpiry => mqctl_queue_facts:first_expiry(Queue, Facts),
      hasTransientExchange => has_transient_exchange(Queue, Settings)
     }.


%% Khepri keeps such an exchange as if it were durable.
has_transient_exchange(Queue, Settings) ->
    Names = [ rabbit_misc:r(Vhost, exchange, Name)
              || {Vhost, Name, _Key} <- mqctl_queue_facts:route_start(Queue, Settings) ],
    Found = [ Exchange || {ok, Exchange} <- lists:map(fun rabbit_exchange:lookup/1, Names) ],
    IsTransient =
        fun(Exchange) -> rabbit_exchange:info(Exchange, [durable]) =:= [{durable, false}] end,
    lists:any(IsTransient, Found) andalso mqctl_versions:uses_khepri() =/= true.


has_timer(#{firstExpiry := null, messageTtl := null, expires := null}) -> false;
has_timer(Facts) -> Facts =/= null.


%% Only where a target runs matters, so it isn't asked for its counts.
describe_targets(Routes, Records) ->
    Names = lists:usort([ {resource, mqctl_text:to_bytes(Vhost), queue, mqctl_text:to_bytes(Name)}
                          || #{vhost := Vhost, targets := Targets} <- maps:values(Routes),
                             Name <- Targets ]),
    Queues = maps:values(maps:with(Names, Records)),
    Uncounted = #{messages => 0, transient => 0, unacked => 0},
    [ maps:merge(mqctl_queue_facts:describe(Queue, #{}, 0), Uncounted#{mirrors => Mirrors})
      || {Queue, Mirrors} <- lists:zip(Queues, mirrors(Queues)) ].


%% The queues that are unavailable while one broker is down, as a count and a few names.
describe_unreplicated(Queues) ->
    Types = lists:map(fun amqqueue:get_type/1, Queues),
    Others = mqctl_columns:filter(Queues, Types, '$1', [{'=/=', '$1', rabbit_classic_queue}]),
    Found = mqctl_columns:filter(Queues, Types, rabbit_classic_queue, []) ++
        [ Queue || Queue <- Others, length(mqctl_versions:member_brokers(Queue)) < 3 ],
    Names = lists:sublist(lists:sort(lists:map(fun amqqueue:get_name/1, Found)), 10),
    #{count => length(Found), names => mqctl_text:resource_names(Names)}.
