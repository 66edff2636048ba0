%% Makes a broker differ from every real release, as a later one might. Writes changed copies of its
%% own modules to the volume, along with a script that loads them before RabbitMQ boots.
-module(moved_on).

-export([run/1]).


run({Dir, Changes}) ->
    Path = fun(Module) -> filename:join(Dir, atom_to_list(Module) ++ ".beam") end,
    Save = fun(Module, Code) -> ok = file:write_file(Path(Module), Code) end,
    Current = fun(Module) ->
                      hd([ File
                           || File <- [Path(Module), code:which(Module)], filelib:is_file(File) ])
              end,
    EditChunks = fun(File, Edit) ->
                         {ok, Module, Chunks} = beam_lib:all_chunks(File),
                         Edited = Edit(Chunks),
                         Edited =:= Chunks orelse
                         Save(Module, element(2, beam_lib:build_module(Edited)))
                 end,

    Apply =
        fun({insert, Module, Record, Position, Declaration}) ->
                {ok, Tokens, _} = erl_scan:string("-record(new, {" ++ Declaration ++ "})."),
                {ok, {attribute, _, record, {new, New}}} = erl_parse:parse_form(Tokens),
                {ok, {_, [{_, {_, Forms}}]}} = beam_lib:chunks(Current(Module), [abstract_code]),
                Insert = fun({attribute, Line, record, {Name, Fields}}) when Name =:= Record ->
                                 {Before, After} = lists:split(Position - 2, Fields),
                                 {attribute, Line, record, {Name, Before ++ New ++ After}};
                            (Form) ->
                                 Form
                         end,
                {ok, _, Code} =
                    compile:forms(lists:map(Insert, Forms), [debug_info, no_copt, no_ssa_opt]),
                Save(Module, Code);
           ({strip, Module}) ->
                EditChunks(Current(Module), fun(Chunks) -> lists:keydelete("Dbgi", 1, Chunks) end);
           %% With a name of the same length, nothing has to be compiled.
           ({rename, Old, New}) when byte_size(Old) =:= byte_size(New) ->
                Replace = fun(Chunks) ->
                                  [ {Id, binary:replace(Data, Old, New, [global])}
                                    || {Id, Data} <- Chunks ]
                          end,
                [ EditChunks(Current(Module), Replace)
                  || {Application, _, _} <- application:which_applications(),
                     string:find(code:lib_dir(Application), "/plugins/") =/= nomatch,
                     {ok, Modules} <- [application:get_key(Application, modules)],
                     Module <- Modules ]
        end,

    ok = filelib:ensure_dir(Path(any)),
    lists:foreach(Apply, Changes),
    Load = "[{module, _} = code:load_abs(filename:rootname(File)) "
           "|| File <- filelib:wildcard(~p)].",
    ok = file:write_file(filename:join(Dir, "load"), io_lib:format(Load, [Path('*')])).
