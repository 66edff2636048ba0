%% Failures, and what may be told about them. The terms of an exception can contain passwords and messages.
-module(mqctl_errors).

-export([fail/1, fail/2, attempt/1, describe/3, cause/1, or_null/1, retry/2]).


%% Ends the call with a sentence that the user reads.
-spec fail(string()) -> no_return().
fail(Sentence) ->
    fail(Sentence, []).


-spec fail(string(), [term()]) -> no_return().
fail(Format, Arguments) ->
    throw({mqctl_failure, unicode:characters_to_binary(io_lib:format(Format, Arguments))}).


%% For the work of a process, whose crash would write passwords and messages to the log.
-spec attempt(fun(() -> Result)) -> {ok, Result} | {failed, binary()}.
attempt(Work) ->
    try
        {ok, Work()}
    catch
        Class:Reason:Stack -> {failed, describe(Class, Reason, Stack)}
    end.


%% Returns the sentence of `fail`. Of any other exception, it tells only the cause and the function that raised it.
-spec describe(atom(), term(), list()) -> binary().
describe(throw, {mqctl_failure, Sentence}, _Stack) ->
    Sentence;
describe(_Class, Reason, Stack) ->
    case [ {Module, Function} || {Module, Function, _, _} <- Stack, not lists:member(Module, [erl_eval, erlang, lists]) ] of
        [{Module, Function} | _] -> iolist_to_binary(io_lib:format("~s in ~s:~s", [cause(Reason), Module, Function]));
        [] -> cause(Reason)
    end.


%% Returns the sentence of `fail`, or the first atom that tells more than that something has failed.
-spec cause(term()) -> binary().
cause({mqctl_failure, Sentence}) -> Sentence;
cause({Wrapper, Inner}) when Wrapper =:= error; Wrapper =:= 'EXIT'; Wrapper =:= badmatch -> cause(Inner);
cause(Tuple) when tuple_size(Tuple) > 0 -> cause(element(1, Tuple));
cause(Atom) when is_atom(Atom) -> atom_to_binary(Atom, utf8);
cause(_Other) -> <<"unknown reason">>.


%% For a fact that a broker may be unable to tell, such as one that waits for its peers.
-spec or_null(fun(() -> Value)) -> Value | null.
or_null(Read) ->
    try
        Read()
    catch
        _:_ -> null
    end.


%% Calls the fun four times a second until it returns `ok`. The last result or exception ends the call.
-spec retry(fun(() -> term()), non_neg_integer()) -> ok.
retry(Attempt, 0) ->
    ok = Attempt();
retry(Attempt, Retries) ->
    case or_null(Attempt) of
        ok ->
            ok;
        _ ->
            timer:sleep(250),
            retry(Attempt, Retries - 1)
    end.
