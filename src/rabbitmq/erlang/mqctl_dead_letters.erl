%% The queues that can drop dead letters when a broker stops.
%%
%% By default RabbitMQ dead-letters at most once: it removes a message from its queue without waiting for the target. While a
%% broker stops or starts, the target may be down or have no leader, and the message is lost.
-module(mqctl_dead_letters).

-export([at_risk/1, describe/2]).

-type queue() :: tuple().


%% The number of such queues, and the fullest ones. A queue that isn't counted within two seconds has `null` messages.
-spec at_risk(map()) -> map().
at_risk(#{<<"limit">> := Limit}) ->
    %% One search covers the arguments and the policies, and is much faster than `settings`.
    Word = binary:compile_pattern(<<"dead-letter-exchange">>),
    Candidates = [ Queue || rabbit:is_running(), Queue <- mqctl_queues:shared(), binary:match(term_to_binary(Queue), Word) =/= nomatch ],
    Unsafe = [ {Queue, Settings} || Queue <- Candidates, Settings <- [mqctl_queues:settings(Queue)], is_at_most_once(Queue, Settings) ],

    Deadline = erlang:monotonic_time(millisecond) + 2000,
    Rows = [ {messages(Counts), Queue}
             || {Queue, Settings} <- Unsafe, Counts <- [counts_before(Deadline, Queue)], is_in_use(Counts, Settings) ],

    {Counted, Uncounted} = lists:partition(fun({Messages, _}) -> Messages =/= null end, Rows),
    Fullest = lists:sublist(lists:reverse(lists:keysort(1, Counted)) ++ Uncounted, Limit),
    #{
      total => length(Rows),
      queues => [ #{vhost => Vhost, name => Name, messages => Messages} || {Messages, Queue} <- Fullest, [Vhost, Name] <- [mqctl_queues:names(Queue)] ]
     }.


counts_before(Deadline, Queue) ->
    case erlang:monotonic_time(millisecond) < Deadline of
        true -> mqctl_queues:counts(Queue);
        false -> null
    end.


messages(#{ready := Ready, unacked := Unacked}) -> Ready + Unacked;
messages(null) -> null.


%% Any message may have a time to live of its own, and any consumer may reject one. A queue with a time to live is a delay queue
%% even while it's empty.
is_in_use(#{ready := 0, unacked := 0, consumers := 0}, Settings) -> is_map_key(<<"message-ttl">>, Settings);
is_in_use(_Counts, _Settings) -> true.


%% What it takes to make this queue dead-letter at least once. `null` if it does already, or has no dead-letter exchange.
-spec describe(queue(), map()) -> map() | null.
describe(Queue, Settings) ->
    case is_at_most_once(Queue, Settings) of
        true ->
            Policy = policy(Queue),
            Strategy = rabbit_misc:table_lookup(amqqueue:get_arguments(Queue), <<"x-dead-letter-strategy">>),
            #{
              hasStrategyArgument => Strategy =:= {longstr, <<"at-most-once">>},
              policyPriority => maps:get(priority, Policy, null),
              policyDefinition => to_map(maps:get(definition, Policy, []))
             };
        false ->
            null
    end.


%% Without `reject-publish`, a quorum queue ignores its strategy and only logs a warning.
is_at_most_once(Queue, #{<<"dead-letter-exchange">> := _} = Settings) ->
    case mqctl_queues:type(Queue) of
        classic -> true;
        quorum -> {maps:get(<<"dead-letter-strategy">>, Settings, none), overflow(Queue, Settings)} =/= {<<"at-least-once">>, <<"reject-publish">>};
        _ -> false
    end;
is_at_most_once(_Queue, _Settings) ->
    false.


%% For this one setting of a quorum queue, the policy wins over the argument.
overflow(Queue, Settings) ->
    case rabbit_policy:get(<<"overflow">>, Queue) of
        undefined -> maps:get(<<"overflow">>, Settings, none);
        OfPolicy -> OfPolicy
    end.


policy(Queue) ->
    case amqqueue:get_policy(Queue) of
        Policy when is_list(Policy); is_map(Policy) -> to_map(Policy);
        _None -> #{}
    end.


to_map(Pairs) ->
    maps:from_list(rabbit_data_coercion:to_proplist(Pairs)).
