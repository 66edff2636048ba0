%% Works out which queues a dead letter could really have come from.
%%
%% A message states its origin in the `x-death` header, which any publisher can forge. Trusting it
%% would let a publisher deliver to queues that it isn't allowed to write to. So an origin counts
%% only if its dead-letter exchange routes to this queue and the message arrived through that
%% exchange.
-module(mqctl_origins).

-export([list/1, trusted/2, check/3]).

-type queue() :: tuple().
%% Maps each origin to its dead-letter exchange.
-type origins() :: #{binary() => binary()}.


%% `possible` lists all queues that dead-letter to this one. `next` lists the origins claimed by up
%% to `limit` of its next messages. It's empty for a classic queue, whose messages can't be read
%% without delivering them.
-spec list(map()) -> map().
list(#{<<"queue">> := Names, <<"limit">> := Limit}) ->
    mqctl_message:require_known(),
    Source = mqctl_messages:lookup(Names),

    %% One search covers the arguments and the policies, and is much faster than reading the
    %% settings.
    Word = binary:compile_pattern(<<"dead-letter-exchange">>),
    Origins = among([ Queue
                      || Queue <- rabbit_amqqueue:list(vhost(Source)),
                         binary:match(term_to_binary(Queue), Word) =/= nomatch ],
                    Source),

    Messages =
        case mqctl_queues:type(Source) of
            quorum ->
                mqctl_queue_client:read_at(
                  Source, lists:seq(1, mqctl_queue_client:batch_size(Source, min(Limit, 100))));
            classic -> []
        end,
    {Claimed, _} = lists:unzip(mqctl_message:to_origins(Messages)),
    #{
      possible => [ mqctl_text:from_bytes(Name) || Name <- lists:sort(maps:keys(Origins)) ],
      next => [ to_json(Origin)
                || Origin <- check(Claimed, mqctl_message:exchanges(Messages), Origins) ]
     }.


to_json(none) -> null;
to_json({forged, Name}) -> #{queue => mqctl_text:from_bytes(Name), isTrusted => false};
to_json(Name) -> #{queue => mqctl_text:from_bytes(Name), isTrusted => true}.


%% Narrows the queues from a plan to the ones that still dead-letter to the source.
-spec trusted([binary()], queue()) -> origins().
trusted(Names, Source) ->
    Found = [ rabbit_amqqueue:lookup(rabbit_misc:r(vhost(Source), queue, mqctl_text:to_bytes(Name)))
              || Name <- Names ],
    among([ Queue || {ok, Queue} <- Found ], Source).


%% Marks each claimed origin as forged, unless it's trusted and the message arrived through its
%% dead-letter exchange.
-spec check([binary() | none], [binary()], origins()) -> [binary() | none | {forged, binary()}].
check(Claimed, Exchanges, Origins) ->
    [ case Origins of
          _ when Name =:= none -> none;
          #{Name := Exchange} -> Name;
          _ -> {forged, Name}
      end || {Name, Exchange} <- lists:zip(Claimed, Exchanges) ].


among(Queues, Source) ->
    Name = amqqueue:get_name(Source),
    Routes = routes([Name], alternates(vhost(Source)), #{}),
    Addresses = [ {element(4, amqqueue:get_name(Queue)), dead_letter_address(Queue)}
                  || Queue <- Queues ],

    %% Many queues share one address.
    Distinct = lists:usort([ Address || {_, Address} <- Addresses ]),
    Arrives = maps:from_list([ {Address, arrives(Address, Name, Routes)} || Address <- Distinct ]),
    maps:from_list([ {Origin, Exchange}
                     || {Origin, {Exchange, _} = Address} <- Addresses,
                        map_get(Address, Arrives) ]).


%% Without a dead-letter routing key, each message keeps its own.
dead_letter_address(Queue) ->
    case mqctl_queues:settings(Queue) of
        #{<<"dead-letter-exchange">> := Exchange, <<"dead-letter-routing-key">> := Key} ->
            {mqctl_text:to_bytes(Exchange), mqctl_text:to_bytes(Key)};
        #{<<"dead-letter-exchange">> := Exchange} -> {mqctl_text:to_bytes(Exchange), any};
        _ -> none
    end.


%% The default exchange routes to every queue, so it proves nothing without a fixed key.
arrives(none, _Source, _Routes) -> false;
arrives({<<>>, Key}, Source, _Routes) -> Key =:= element(4, Source);
arrives({Exchange, Key}, Source, Routes) ->
    lists:member(setelement(3, setelement(4, Source, Exchange), exchange),
                 senders([Source], Key, Routes, [])).


%% The exchanges from which a message with this key reaches one of the destinations.
senders([], _Key, _Routes, Found) ->
    Found;
senders([Destination | Rest], Key, Routes, Found) ->
    New = lists:usort([ From
                        || {From, Type, Pattern} <- map_get(Destination, Routes),
                           matches(Type, Pattern, Key) ]) -- Found,
    senders(New ++ Rest, Key, Routes, New ++ Found).


%% Maps each destination, and each exchange that leads to one, to its incoming routes.
routes([], _Alternates, Routes) ->
    Routes;
routes([Destination | Rest], Alternates, Routes) when is_map_key(Destination, Routes) ->
    routes(Rest, Alternates, Routes);
routes([Destination | Rest], Alternates, Routes) ->
    Bound = [ {From, mqctl_exchanges:type(Exchange), Pattern}
              || {From, Pattern, _, _} <- mqctl_bindings:to(Destination),
                 {ok, Exchange} <- [rabbit_exchange:lookup(From)] ],
    Incoming = Bound ++
        [ {From, fanout, <<>>} || {From, Alternate} <- Alternates, Alternate =:= Destination ],
    routes([ From || {From, _, _} <- Incoming ] ++ Rest,
           Alternates,
           Routes#{Destination => Incoming}).


%% Pairs each exchange with its alternate exchange, if it has one.
alternates(Vhost) ->
    Setting = <<"alternate-exchange">>,
    [ {Name, rabbit_misc:r(Vhost, exchange, Alternate)}
      || Exchange <- rabbit_exchange:list(Vhost),
         Alternate <- [rabbit_policy:get_arg(Setting, Setting, Exchange)],
         is_binary(Alternate),
         {name, Name} <- rabbit_exchange:info(Exchange, [name]) ].


%% Other exchange types don't route by comparing the key.
matches(_Type, _Pattern, any) -> true;
matches(direct, Pattern, Key) -> Pattern =:= Key;
matches(topic, Pattern, Key) -> mqctl_dead_letters:matches_topic(Pattern, Key);
matches(_Type, _Pattern, _Key) -> true.


vhost(Queue) ->
    element(2, amqqueue:get_name(Queue)).
