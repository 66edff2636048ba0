%% The cluster's exchanges, grouped by type.
-module(mqctl_exchanges).

-export([type/1, by_type/0, broken/0]).


-spec type(tuple()) -> atom().
type(Exchange) ->
    [{type, Type}] = rabbit_exchange:info(Exchange, [type]),
    Type.


-spec by_type() -> [{atom(), [tuple()]}].
by_type() ->
    All = rabbit_exchange:list(),
    Facts =
        lists:zipwith(fun rabbit_exchange:info/2, All, lists:duplicate(length(All), [type, name])),
    Pairs = mqctl_columns:match(Facts, {[{type, '$1'}, {name, '$2'}], [], [{{'$1', '$2'}}]}),
    sofs:to_external(sofs:relation_to_family(sofs:relation(Pairs))).


%% The exchanges whose type no running plugin provides. Federation leaves internal ones behind, but
%% no client uses those.
-spec broken() -> #{atom() => [[binary()]]}.
broken() ->
    maps:from_list([ {Type, mqctl_text:resource_names(Names)}
                     || {Type, Names} <- by_type(),
                        Type =/= 'x-federation-upstream',
                        rabbit_registry:lookup_module(exchange, Type) =:= {error, not_found} ]).
