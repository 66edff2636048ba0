%% Finds the external functions that our Erlang calls, and the places that could hide a missing one.
%% OTP's `xref` would overlook every call that goes to another broker.
-module(mqctl_xref).

-export([print_calls/0, blanket_catches/0]).


%% Prints one `{Module, Function, Arity}.` per line.
-spec print_calls() -> ok.
print_calls() ->
    Calls = lists:usort([ Call
                          || File <- filelib:wildcard("src/**/*.erl"),
                             Call <- calls(functions(File)) ]),
    io:put_chars([ io_lib:format("~w.~n", [Call])
                   || {Module, _, _} = Call <- Calls,
                      not lists:prefix("mqctl_", atom_to_list(Module)) ]).


%% The places that discard every error of code that may call RabbitMQ.
-spec blanket_catches() -> [{file:filename(), pos_integer()}].
blanket_catches() ->
    [ {File, erl_anno:line(element(2, Term))}
      || File <- filelib:wildcard("src/rabbitmq/erlang/*.erl"),
         Term <- subterms(functions(File)),
         lists:any(fun may_call_rabbitmq/1, subterms(silenced(Term))) ].


silenced({'catch', _, Body}) ->
    Body;
silenced({'try', _, Body, _, Handlers, _}) ->
    [ Body
      || {clause, _, [{tuple, _, [{_, _, Class}, {var, _, '_'}, _]}], _, _} <- Handlers,
         Class =/= exit,
         Class =/= throw ];
silenced(_) ->
    [].


may_call_rabbitmq({call, _, {atom, _, Name}, Arguments}) ->
    not erl_internal:bif(Name, length(Arguments));
may_call_rabbitmq({call, _, {remote, _, {atom, _, _}, _}, _} = Call) ->
    lists:any(fun({Module, _, _}) -> not is_in_otp(Module) end, calls(Call));
may_call_rabbitmq(Term) ->
    element(1, Term) =:= call.


is_in_otp(Module) ->
    code:which(Module) =/= non_existing andalso not lists:prefix("mqctl_", atom_to_list(Module)).


functions(File) ->
    {ok, Forms} = epp:parse_file(File, []),
    [ Form || {function, _, _, _, _} = Form <- Forms ].


subterms(Tuple) when is_tuple(Tuple) -> [Tuple | subterms(tuple_to_list(Tuple))];
subterms(List) when is_list(List) -> lists:flatmap(fun subterms/1, List);
subterms(_) -> [].


calls(Code) ->
    Terms = subterms(Code),
    lists:flatmap(fun called/1, Terms) ++ queue_getters(Terms).


%% By convention, code that picks a function of `amqqueue` at run time passes its name to `Column`.
queue_getters(Terms) ->
    [ {amqqueue, Name, 1}
      || {function, {atom, _, amqqueue}, {var, _, _}, _} <- Terms,
         {call, _, {var, _, 'Column'}, [{atom, _, Name}]} <- Terms ].


called({'fun', _, {function, {atom, _, Module}, {atom, _, Name}, {integer, _, Arity}}}) ->
    [{Module, Name, Arity}];
called({call, _, {remote, _, {atom, _, Module}, {atom, _, Name}}, Arguments}) ->
    [{Module, Name, length(Arguments)} | [ Call
                                           || Module =:= erpc orelse Module =:= rpc,
                                              Call <- applied(Arguments) ]];
%% By convention, `ask` wraps `erpc:call`.
called({call, _, {atom, _, Name}, Arguments}) when Name =:= ask; Name =:= spawn; Name =:= apply ->
    applied(Arguments);
called({call, _, {atom, _, Name}, Arguments}) ->
    [ {erlang, Name, length(Arguments)} || erl_internal:bif(Name, length(Arguments)) ];
called(_) ->
    [].


applied([{atom, _, Module}, {atom, _, Name}, Arguments | _]) -> [{Module, Name, arity(Arguments)}];
applied([_ | Rest]) -> applied(Rest);
applied([]) -> [].


arity({nil, _}) -> 0;
arity({cons, _, _, Tail}) -> 1 + arity(Tail).
