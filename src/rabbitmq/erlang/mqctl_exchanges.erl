%% The cluster's exchanges, grouped by type.
-module(mqctl_exchanges).

-export([by_type/0, broken/0]).


%% The name and the type are elements 2 and 3 of the `exchange` record.
-spec by_type() -> [{atom(), [tuple()]}].
by_type() ->
    Pairs = mqctl_columns:match(rabbit_exchange:list(),
                                {'$1', [], [{{{element, 3, '$1'}, {element, 2, '$1'}}}]}),
    sofs:to_external(sofs:relation_to_family(sofs:relation(Pairs))).


%% The exchanges whose type no running plugin provides. Federation leaves internal ones behind, but
%% no client uses those.
-spec broken() -> #{atom() => [[binary()]]}.
broken() ->
    maps:from_list([ {Type, mqctl_text:resource_names(Names)}
                     || {Type, Names} <- by_type(),
                        Type =/= 'x-federation-upstream',
                        rabbit_registry:lookup_module(exchange, Type) =:= {error, not_found} ]).
