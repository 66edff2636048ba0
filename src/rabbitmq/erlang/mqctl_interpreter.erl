%% Runs the modules in this directory from source on any Erlang version, without loading code into
%% the broker.
%%
%% As a result, the other modules can't use macros, records or `fun name/1`. This module is a single
%% function because mqctl sends it as an expression.
-module(mqctl_interpreter).

-export([load/1]).


%% Returns a fun that calls into these modules, as in `Call('mqctl_text:from_bytes', [Name])`.
-spec load(binary()) -> fun((atom(), [term()]) -> term()).
load(Source) ->
    %% `erl_eval` compares all variables in scope for each argument that it evaluates, and runs the
    %% linter for each key of a map pattern. This fun runs for every call, so it comes before the
    %% other variables and has no such pattern.
    Call = fun Call(Name, Arguments, Caller, Known) ->
                   {Module, Case, Bindings} =
                       maps:get(maps:get({Caller, Name, length(Arguments)},
                                         Known,
                                         {Name, length(Arguments)}),
                                Known),
                   element(2,
                           erl_eval:expr(
                             Case,
                             erl_eval:add_binding('$arguments', list_to_tuple(Arguments), Bindings),
                             {value, Call, [Module, Known]}))
           end,

    %% Newer versions of `erl_eval` can keep their variables in a map, which halves their work.
    NoBindings =
        try erl_eval:binding('X', #{}) of
            unbound -> #{}
        catch
            error:_ -> erl_eval:new_bindings()
        end,

    %% Calls between these modules must look like local calls to `erl_eval`.
    Text =
        re:replace(Source, "(mqctl_[a-z_]+:[a-z_0-9]+)[(]", "'\\1'(", [global, {return, binary}]),

    %% The scanner needs a list, which takes 16 bytes per character, so it gets one module at a
    %% time.
    Modules = re:split(Text, "(?<=\n)(?=-module)"),

    Parse = fun Parse(Rest, Module) ->
                    case erl_scan:tokens([], Rest, 1) of
                        {more, _} ->
                            [];
                        {done, {ok, Tokens, _}, Next} ->
                            case erl_parse:parse_form(Tokens) of
                                {ok, {attribute, _, module, Name}} -> Parse(Next, Name);
                                {ok, {attribute, _, _, _}} -> Parse(Next, Module);
                                {ok, {function, _, Name, Arity, Clauses}} ->
                                    [{Module, Name, Arity, Clauses} | Parse(Next, Module)]
                            end
                    end
            end,

    %% A function becomes a `case` over the tuple of its arguments. Its local name only points to
    %% its full name, because spawning a process would copy shared code twice.
    Functions =
        maps:from_list(
          [ Entry
            || Code <- Modules,
               {Module, Name, Arity, Clauses} <- Parse(binary_to_list(Code), undefined),
               Cases <- [[ {clause, 1, [{tuple, 1, Patterns}], Guards, Body}
                           || {clause, _, Patterns, Guards, Body} <- Clauses ]],
               Key <- [{list_to_atom(lists:concat([Module, ":", Name])), Arity}],
               Entry <- [{{Module, Name, Arity}, Key},
                         {Key,
                          {Module, {'case', 1, {var, 1, '$arguments'}, Cases}, NoBindings}}] ]),

    fun(Name, Arguments) -> Call(Name, Arguments, undefined, Functions) end.
