%% Processes whole lists with compiled functions. An interpreted call per element is a hundred times
%% slower.
-module(mqctl_columns).

-export([match/2, filter/4, lookup/3, integers/2, once_per_key/3, group/1]).


%% Like a list comprehension, but written as one clause of an ETS match specification.
-spec match(list(), tuple()) -> list().
match(Rows, Clause) ->
    ets:match_spec_run(Rows, ets:match_spec_compile([Clause])).


%% Keeps the values whose rows match. Unlike `match`, it doesn't copy them.
-spec filter([Value], list(), term(), list()) -> [Value].
filter(Values, Rows, Pattern, Guards) ->
    Matches =
        ets:match_spec_run(Rows,
                           ets:match_spec_compile([{Pattern, Guards, [true]}, {'_', [], [false]}])),
    proplists:get_all_values(true, lists:zip(Matches, Values)).


-spec lookup(list(), map(), term()) -> list().
lookup(Keys, Map, Default) ->
    Count = length(Keys),
    lists:zipwith3(fun maps:get/3,
                   Keys,
                   lists:duplicate(Count, Map),
                   lists:duplicate(Count, Default)).


%% The value of each key in a list of pairs, or 0 if that is missing or not an integer.
-spec integers(list(), [{term(), term()}]) -> [integer()].
integers(Keys, Pairs) ->
    Values = lists:zipwith(fun proplists:get_value/2, Keys, lists:duplicate(length(Keys), Pairs)),
    ets:match_spec_run(
      Values, ets:match_spec_compile([{'$1', [{is_integer, '$1'}], ['$1']}, {'_', [], [0]}])).


%% Like `lists:map(Fun, Values)`, for a fun whose result depends only on the key of each value.
-spec once_per_key(fun((Value) -> Result), list(), [Value]) -> [Result].
once_per_key(Fun, Keys, Values) ->
    Examples = maps:from_list(lists:zip(Keys, Values)),
    lookup(Keys, maps:map(fun(_Key, Value) -> Fun(Value) end, Examples), null).


%% The distinct values of each key.
-spec group([{Key, Value}]) -> #{Key => [Value]}.
group(Pairs) ->
    maps:from_list(sofs:to_external(sofs:relation_to_family(sofs:relation(Pairs)))).
