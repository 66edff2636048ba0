%% Runs the modules of this folder from their source, in any version of Erlang, and loads no code into the broker.
%%
%% The other modules must therefore do without macros, records and `fun name/1`. This module has one function, because
%% mqctl sends it as an expression.
-module(mqctl_interpreter).

-export([load/1]).


%% Returns a fun that calls a function of these modules, as in `Call('mqctl_text:from_bytes', [Name])`.
-spec load(binary()) -> fun((atom(), [term()]) -> term()).
load(Source) ->
    %% To `erl_eval`, a call of another of these modules must look like a local call.
    Text = re:replace(Source, "(mqctl_[a-z_]+:[a-z_0-9]+)[(]", "'\\1'(", [global, {return, list}]),

    Parse = fun Parse(Rest, Module) ->
                    case erl_scan:tokens([], Rest, 1) of
                        {more, _} ->
                            [];
                        {done, {ok, Tokens, _}, Next} ->
                            case erl_parse:parse_form(Tokens) of
                                {ok, {attribute, _, module, Name}} -> Parse(Next, Name);
                                {ok, {attribute, _, _, _}} -> Parse(Next, Module);
                                {ok, {function, _, Name, Arity, Clauses}} -> [{Module, Name, Arity, Clauses} | Parse(Next, Module)]
                            end
                    end
            end,

    %% A function becomes a `case` over the tuple of its arguments.
    Functions = maps:from_list([ {Key, {Module, {'case', 1, {var, 1, '$arguments'}, Cases}}}
                                 || {Module, Name, Arity, Clauses} <- Parse(Text, undefined),
                                    Cases <- [[ {clause, 1, [{tuple, 1, Patterns}], Guards, Body} || {clause, _, Patterns, Guards, Body} <- Clauses ]],
                                    Key <- [{Module, Name, Arity}, {list_to_atom(lists:concat([Module, ":", Name])), Arity}] ]),

    Call = fun Call(Name, Arguments, Caller) ->
                   {Module, Case} =
                       case Functions of
                           #{{Caller, Name, length(Arguments)} := Local} -> Local;
                           #{{Name, length(Arguments)} := Remote} -> Remote
                       end,
                   Bindings = erl_eval:add_binding('$arguments', list_to_tuple(Arguments), erl_eval:new_bindings()),
                   element(2, erl_eval:expr(Case, Bindings, {value, Call, [Module]}))
           end,
    fun(Name, Arguments) -> Call(Name, Arguments, undefined) end.
