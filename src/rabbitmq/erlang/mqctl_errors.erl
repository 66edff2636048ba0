%% Error handling and safe error messages. Exception terms can contain passwords and message bodies.
%%
%% Any release of RabbitMQ may remove an internal function, or change a layout that `private/`
%% reads. That must never look like an empty result or a silent broker, so other modules use
%% `tolerate` or `or_else` instead of `catch`. Such an incompatibility gets past both, and fails the
%% call unless an `optional` fact contains the damage.
-module(mqctl_errors).

-export([fail/1, fail/2,
         attempt/1,
         describe/3,
         cause/1, cause/2,
         tolerate/1,
         or_else/2,
         or_null/1,
         retry/2]).
-export([optional/3, mark_unavailable/2, with_unavailable/1]).
-export([unknown_layout/2, if_known/2, if_known/3]).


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
    Callers = [ {Module, Function}
                || {Module, Function, _, _} <- Stack,
                   not lists:member(Module, [erl_eval, erlang, lists]) ],
    case {incompatibility(Reason, Stack), Callers} of
        {none, [{Module, Function} | _]} ->
            iolist_to_binary(io_lib:format("~s in ~s:~s", [cause(Reason), Module, Function]));
        _ -> cause(Reason, Stack)
    end.


%% `known_failure.rs` recognizes this wording.
incompatibility({mqctl_unknown_layout, Message}, _Stack) ->
    Message;
incompatibility(undef, [{Module, Function, Arguments, _} | _]) when is_list(Arguments) ->
    iolist_to_binary(io_lib:format("this RabbitMQ version lacks the internal function `~w:~w/~b`",
                                   [Module, Function, length(Arguments)]));
incompatibility({exception, Reason, RemoteStack}, _Stack) ->
    incompatibility(Reason, RemoteStack);
incompatibility(_Reason, _Stack) ->
    none.


%% Like `cause/1`, but names an incompatibility.
-spec cause(term(), list()) -> binary().
cause(Reason, Stack) ->
    case incompatibility(Reason, Stack) of
        none -> cause(Reason);
        Message -> Message
    end.


%% Returns the message passed to `fail`, or the atoms in the reason, which name errors, brokers and
%% tables. Everything else may be a password or a message.
-spec cause(term()) -> binary().
cause({mqctl_failure, Message}) -> Message;
cause({Wrapper,
       Inner}) when Wrapper =:= error; Wrapper =:= 'EXIT'; Wrapper =:= badmatch -> cause(Inner);
cause({exception, Reason, _RemoteStack}) -> cause(Reason);
cause(Reason) ->
    case [ atom_to_binary(Atom, utf8) || Atom <- lists:sublist(atoms(Reason), 12) ] of
        [] -> <<"unknown reason">>;
        [Only] -> Only;
        [First | Details] -> iolist_to_binary([First, " (", lists:join(", ", Details), ")"])
    end.


%% Other lists are text, arguments or stack traces.
atoms({Wrapper, Inner}) when Wrapper =:= error; Wrapper =:= badmatch -> atoms(Inner);
atoms(Atom) when is_atom(Atom) -> [Atom];
atoms(Tuple) when is_tuple(Tuple) -> lists:append([ atoms(Term) || Term <- tuple_to_list(Tuple) ]);
atoms(List) when length(List) > 0 ->
    case lists:all(fun erlang:is_atom/1, List) of
        true -> List;
        false -> []
    end;
atoms(_Other) -> [].


%% Like `catch`, except for an incompatibility.
-spec tolerate(fun(() -> Value)) -> Value | {'EXIT', term()}.
tolerate(Work) ->
    try
        Work()
    catch
        Class:Reason:Stack ->
            incompatibility(Reason, Stack) =:= none orelse erlang:raise(Class, Reason, Stack),
            {'EXIT', Reason}
    end.


%% For reads that are expected to fail at times, for example while the broker is waiting for its
%% peers.
-spec or_else(fun(() -> Value), Default) -> Value | Default.
or_else(Read, Default) ->
    case tolerate(Read) of
        {'EXIT', _} -> Default;
        Value -> Value
    end.


-spec or_null(fun(() -> Value)) -> Value | null.
or_null(Read) ->
    or_else(Read, null).


%% Reads a fact that the rest of the result is useful without. After an incompatibility, returns the
%% placeholder and has the result say so. Only works in the call's main process.
-spec optional(atom(), fun(() -> Value), Placeholder) -> Value | Placeholder.
optional(Fact, Read, Placeholder) ->
    try
        Read()
    catch
        error:Reason:Stack ->
            case incompatibility(Reason, Stack) of
                none -> erlang:raise(error, Reason, Stack);
                Message -> mark_unavailable(Fact, Message)
            end,
            Placeholder
    end.


%% For a record, a table or a file that isn't what mqctl expects. `known_failure.rs` recognizes the
%% wording.
-spec unknown_layout(string(), [term()]) -> no_return().
unknown_layout(Format, Arguments) ->
    Subject = io_lib:format(Format, Arguments),
    error({mqctl_unknown_layout,
           iolist_to_binary(["this RabbitMQ version has an unknown layout for ", Subject])}).


%% Like `optional`, for a fact that only an unknown layout may leave out.
-spec if_known(atom(), fun(() -> Value), Placeholder) -> Value | Placeholder.
if_known(Fact, Read, Placeholder) ->
    try
        Read()
    catch
        error:{mqctl_unknown_layout, Message} ->
            mark_unavailable(Fact, Message),
            Placeholder
    end.


%% Reports nothing, so the default must already mean "unknown" to whoever gets it.
-spec if_known(fun(() -> Value), Default) -> Value | Default.
if_known(Read, Default) ->
    try
        Read()
    catch
        error:{mqctl_unknown_layout, _} -> Default
    end.


-spec mark_unavailable(atom(), binary()) -> term().
mark_unavailable(Fact, Reason) ->
    put({mqctl_unavailable, Fact}, Reason).


%% Adds `unavailable`, with the reason for each fact that couldn't be read.
-spec with_unavailable(Result) -> Result.
with_unavailable(Result) ->
    case [ {Fact, erase(Key)} || {mqctl_unavailable, Fact} = Key <- get_keys() ] of
        [] -> Result;
        Facts when is_map(Result) -> Result#{unavailable => maps:from_list(Facts)};
        [{_Fact, Reason} | _] -> fail("~ts", [Reason])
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
