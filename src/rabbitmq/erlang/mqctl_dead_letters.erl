%% Where dead letters go, and which queues can drop them when a broker stops.
%%
%% By default RabbitMQ dead-letters at most once: it removes a message from its queue without
%% waiting for the target. While a broker stops or starts, the target may be down or have no leader,
%% and the message is lost.
-module(mqctl_dead_letters).

-export([describe/2, is_at_most_once/2, route/3, matches_topic/2]).

-type queue() :: tuple().


%% What it takes to make this queue dead-letter at least once. `null` if it does already, or has no
%% dead-letter exchange.
-spec describe(queue(), map()) -> map() | null.
describe(Queue, Settings) ->
    case is_at_most_once(Queue, Settings) of
        true ->
            Policy = policy(Queue),
            Strategy = rabbit_misc:table_lookup(amqqueue:get_arguments(Queue),
                                                <<"x-dead-letter-strategy">>),
            #{
              hasStrategyArgument => Strategy =:= {longstr, <<"at-most-once">>},
              policyPriority => maps:get(priority, Policy, null),
              policyDefinition => to_map(maps:get(definition, Policy, []))
             };
        false ->
            null
    end.


%% Without `reject-publish`, a quorum queue ignores its strategy and only logs a warning.
-spec is_at_most_once(queue(), map()) -> boolean().
is_at_most_once(Queue, #{<<"dead-letter-exchange">> := _} = Settings) ->
    case mqctl_queues:type(Queue) of
        classic -> true;
        quorum ->
            {maps:get(<<"dead-letter-strategy">>, Settings, none), overflow(Queue, Settings)} =/=
            {<<"at-least-once">>, <<"reject-publish">>};
        _ -> false
    end;
is_at_most_once(_Queue, _Settings) ->
    false.


%% This is the one quorum queue setting where the policy wins over the argument.
overflow(Queue, Settings) ->
    case rabbit_policy:get(<<"overflow">>, Queue) of
        undefined -> maps:get(<<"overflow">>, Settings, none);
        FromPolicy -> FromPolicy
    end.


policy(Queue) ->
    case amqqueue:get_policy(Queue) of
        Policy when is_list(Policy); is_map(Policy) -> to_map(Policy);
        _None -> #{}
    end.


to_map(Pairs) ->
    maps:from_list(rabbit_data_coercion:to_proplist(Pairs)).


%% The names of the queues that a dead-letter exchange leads to. If the route is certain, each of
%% them gets every message. Otherwise that depends on the message, as it does when `Key` is
%% `undefined` and each message keeps its own routing key.
-spec route(binary(), binary(), binary() | undefined) -> {certain | uncertain, [binary()]}.
route(Vhost, Exchange, Key) ->
    {Certainty, Names, _Seen} =
        follow(rabbit_misc:r(Vhost, exchange, Exchange), Key, {certain, [], []}),
    {Certainty, lists:usort(Names)}.


follow({resource, _, queue, Name}, _Key, {Certainty, Names, Seen}) ->
    {Certainty, [Name | Names], Seen};
follow({resource, Vhost, exchange, <<>>}, undefined, {_, Names, Seen}) ->
    {uncertain,
     [ Name
       || {resource, Home, _, Name} <- lists:map(fun amqqueue:get_name/1, mqctl_queues:shared()),
          Home =:= Vhost ] ++ Names,
     Seen};
follow({resource, _, exchange, <<>>}, Key, {Certainty, Names, Seen}) ->
    {Certainty, [Key | Names], Seen};
follow(Name, Key, {Certainty, Names, Seen} = Found) ->
    case not lists:member(Name, Seen) andalso rabbit_exchange:lookup(Name) of
        {ok, Exchange} ->
            {HopCertainty, Matches} = destinations(mqctl_exchanges:type(Exchange), Name, Key),
            Alternate = [ Other
                          || HopCertainty =:= uncertain orelse Matches =:= [],
                             Other <- alternate(Name, Exchange) ],

            Next =
                case HopCertainty of
                    certain -> {Certainty, Names, [Name | Seen]};
                    uncertain -> {uncertain, Names, [Name | Seen]}
                end,
            lists:foldl(fun(Destination, Sofar) -> follow(Destination, Key, Sofar) end,
                        Next,
                        Matches ++ Alternate);
        _ ->
            Found
    end.


destinations(direct, Exchange, Key) when is_binary(Key) ->
    {certain, rabbit_router:match_routing_key(Exchange, [Key])};
destinations(topic, Exchange, Key) when is_binary(Key) ->
    {certain, [ To
                || {_, Pattern, To, _} <- mqctl_bindings:from(Exchange),
                   matches_topic(Pattern, Key) ]};
destinations(fanout, Exchange, _Key) ->
    {certain, [ To || {_, _, To, _} <- mqctl_bindings:from(Exchange) ]};
destinations(_Type, Exchange, _Key) ->
    {uncertain, [ To || {_, _, To, _} <- mqctl_bindings:from(Exchange) ]}.


alternate({resource, Vhost, _, _}, Exchange) ->
    Name = rabbit_policy:get_arg(<<"alternate-exchange">>, <<"alternate-exchange">>, Exchange),
    [ rabbit_misc:r(Vhost, exchange, Name) || is_binary(Name) ].


%% Tracks every possible remainder of the key, because backtracking would take forever on a pattern
%% with many `#`.
-spec matches_topic(binary(), binary()) -> boolean().
matches_topic(Pattern, Key) ->
    Step = fun(<<"#">>, Suffixes) ->
                   lists:usort([ lists:nthtail(Count, Rest)
                                 || Rest <- Suffixes, Count <- lists:seq(0, length(Rest)) ]);
              (Expected, Suffixes) ->
                   [ Rest
                     || [Word | Rest] <- Suffixes, Expected =:= Word orelse Expected =:= <<"*">> ]
           end,
    lists:member([], lists:foldl(Step, [words(Key)], words(Pattern))).


%% In RabbitMQ, an empty key has no words, so `*` doesn't match it.
words(<<>>) -> [];
words(Key) -> binary:split(Key, <<".">>, [global]).
