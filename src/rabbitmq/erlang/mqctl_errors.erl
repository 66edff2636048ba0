%% Error handling and safe error messages. Exception terms can contain passwords and message bodies.
-module(mqctl_errors).

-export([fail/1, fail/2, attempt/1, describe/3, cause/1, or_null/1, retry/2]).


%% Aborts the call with a user-facing message.
-spec fail(string()) -> no_return().
fail(Message) ->
    fail(Message, []).


-spec fail(string(), [term()]) -> no_return().
fail(Format, Arguments) ->
    throw({mqctl_failure, unicode:characters_to_binary(io_lib:format(Format, Arguments))}).


%% Wraps the body of a process, because a crash report would leak passwords and messages into the
%% log.
-spec attempt(fun(() -> Result)) -> {ok, Result} | {failed, binary()}.
attempt(Work) ->
    try
        {ok, Work()}
    catch
        Class:Reason:Stack -> {failed, describe(Class, Reason, Stack)}
    end.


%% Returns the message passed to `fail`. For any other exception, reveals only the cause and the
%% function that raised it.
-spec describe(atom(), term(), list()) -> binary().
describe(throw, {mqctl_failure, Message}, _Stack) ->
    Message;
describe(_Class, Reason, Stack) ->
    case [ {Module, Function} || {Module, Function, _, _} <- Stack, not lists:member(Module, [erl_eval, erlang, lists]) ] of
        [{Module, Function} | _] -> iolist_to_binary(io_lib:format("~s in ~s:~s", [cause(Reason), Module, Function]));
        [] -> cause(Reason)
    end.


%% Returns the message passed to `fail`, or the first atom that is more specific than "something
%% failed".
-spec cause(term()) -> binary().
cause({mqctl_failure, Message}) -> Message;
cause({Wrapper, Inner}) when Wrapper =:= error; Wrapper =:= 'EXIT'; Wrapper =:= badmatch -> cause(Inner);
cause(Tuple) when tuple_size(Tuple) > 0 -> cause(element(1, Tuple));
cause(Atom) when is_atom(Atom) -> atom_to_binary(Atom, utf8);
cause(_Other) -> <<"unknown reason">>.


%% For facts that may be unavailable, for example while the broker is waiting for its peers.
-spec or_null(fun(() -> Value)) -> Value | null.
or_null(Read) ->
    try
        Read()
    catch
        _:_ -> null
    end.


%% Calls the fun four times a second until it returns `ok`. If the last attempt fails too, so does
%% the call.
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
