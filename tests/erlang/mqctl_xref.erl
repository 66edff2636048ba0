%% Finds the external functions that our Erlang calls, the places that could hide a missing one, and
%% those that read private state.
%% OTP's `xref` would overlook every call that goes to another broker.
-module(mqctl_xref).

-export([print_calls/0, blanket_catches/0, private_reads/0]).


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
      || File <- filelib:wildcard("src/rabbitmq/erlang/**/*.erl"),
         Term <- subterms(functions(File)),
         lists:any(fun may_call_rabbitmq/1, subterms(silenced(Term))) ].


%% The places outside `private/` that touch a table, another process's state, a record or a file of
%% RabbitMQ's. A resource name is the one record that anything may take apart.
-spec private_reads() -> [{file:filename(), pos_integer()}].
private_reads() ->
    [ {File, erl_anno:line(element(2, Term))}
      || File <- filelib:wildcard("src/rabbitmq/erlang/*.erl"),
         Term <- subterms(functions(File)),
         is_private(Term) ].


is_private({remote, _, {atom, _, Module}, {atom, _, Name}}) ->
    is_private(Module, Name);
is_private({call, _, _, Arguments}) ->
    Atoms = [ Atom || {atom, _, Atom} <- Arguments ],
    lists:member(dictionary, Atoms) orelse
    (length(Atoms) >= 2 andalso is_private(hd(Atoms), lists:nth(2, Atoms)));
is_private({function, {atom, _, Module}, {atom, _, Name}, _}) ->
    is_private(Module, Name);
is_private({tuple, _, [{atom, _, Tag}, _, _ | _]}) ->
    lists:member(Tag,
                 [amqqueue, basic_message, binding, ch, content, exchange, listener, mc,
                  msg_location, pending_ack, plugin, q, tracked_connection]);
is_private({string, _, Text}) ->
    re:run(Text, "msg_store|^[.]vhost|^config$|[.](rdq|sqs|wal|segment|index|dets)$") =/= nomatch;
is_private(_) ->
    false.


is_private(ets, Name) -> not lists:member(Name, [match_spec_compile, match_spec_run]);
is_private(dets, _) -> true;
is_private(mnesia, Name) -> re:run(atom_to_list(Name), "^(dirty_|read|write)") =/= nomatch;
is_private(sys, Name) -> Name =:= get_state orelse Name =:= replace_state;
is_private(Module, Name) -> {Module, Name} =:= {gen_server2, with_state}.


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
