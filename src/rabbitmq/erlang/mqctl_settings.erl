%% Finds settings that aren't in effect on a broker.
%%
%% Its config files prove nothing: the kubelet updates mounted files, but the broker reads them only
%% at boot. So this module translates the lines the same way, and compares the result with the
%% application environment.
%% Source: RabbitMQ, `rabbit_prelaunch_conf`.
-module(mqctl_settings).

-export([differing/2, parse_advanced/1, lookup/2]).

-type path() :: [atom()].


%% `Conf` contains rabbitmq.conf lines, and `Advanced` is the content of advanced.config.
-spec differing(binary(), binary()) -> [#{key := binary(), found := binary() | null}].
differing(Conf, Advanced) ->
    FromAdvanced = parse_advanced(Advanced),

    %% advanced.config replaces an application's top-level keys entirely.
    Wanted =
        [ {io_lib:format("~w.~w", Path), Path, Value} || {Path, Value} <- FromAdvanced ] ++
        [ Setting
          || {_, Path, _} = Setting <- translate(Conf),
             not lists:keymember(top(Path), 1, FromAdvanced) ],

    Rewritten = rewritten(),
    [ #{key => iolist_to_binary(Key), found => describe(Found)}
      || {Key, [Application | Inner] = Path, Value} <- Wanted,
         not lists:member(top(Path), Rewritten),
         Found <- [lookup(Inner, application:get_all_env(Application))],
         Found /= {ok, Value} ].


top(Path) ->
    lists:sublist(Path, 2).


%% Returns no settings if the text isn't a valid Erlang term. No broker could have booted with such
%% a file.
-spec parse_advanced(binary()) -> [{path(), term()}].
parse_advanced(Text) ->
    try
        {ok, Tokens, _} = erl_scan:string(unicode:characters_to_list(Text)),
        {ok, Applications} = erl_parse:parse_term(Tokens),
        [ {[Application, Key], Value}
          || {Application, Entries} <- Applications, {Key, Value} <- Entries ]
    catch
        _:_ -> []
    end.


-spec lookup(path(), term()) -> {ok, term()} | undefined.
lookup([], Value) ->
    {ok, Value};
lookup([Key | Rest], Entries) when is_list(Entries) ->
    case lists:keyfind(Key, 1, Entries) of
        {_, Inner} -> lookup(Rest, Inner);
        _ -> undefined
    end;
lookup(_Path, _Value) ->
    undefined.


%% Strings and lists may contain secrets.
describe({ok, Value}) when is_number(Value); is_atom(Value) ->
    iolist_to_binary(io_lib:format("~w", [Value]));
describe(_Other) -> null.


%% RabbitMQ and its plugins set these values themselves. Source: the `application:set_env` calls in
%% RabbitMQ 4.3.
rewritten() ->
    HasTrustStore = lists:keymember(rabbitmq_trust_store, 1, application:which_applications()),
    [[rabbit, collect_statistics],
     [rabbit, backing_queue_module],
     [rabbit, channel_interceptor_priorities],
     [rabbitmq_auth_backend_oauth2, key_config],
     [amqp_client, gen_server_call_timeout],
     [observer_cli, plugins],
     [prometheus, collectors],
     [prometheus, instrumenters],
     [kernel, prevent_overlapping_partitions]] ++ [ [rabbit, ssl_options] || HasTrustStore ].


%% Returns the key, path and value of each line. Settings for a plugin that isn't running have no
%% mapping.
translate(<<>>) ->
    [];
translate(Conf) ->
    {Translations, Mappings, _Validators} = cuttlefish_schema:files(schema_files()),
    Aliases = mqctl_versions:setting_aliases(Mappings),
    Requested = mapped_lines(conf_parse:parse(binary_to_list(Conf)), Aliases, Mappings),

    %% Several lines can make up one value, such as the list of listeners, so the chart's lines are
    %% needed too.
    #{config_files := Files} = rabbit_prelaunch_conf:get_config_state(),
    Existing = mapped_lines(cuttlefish_conf:files(Files), Aliases, Mappings),
    Replace = fun({Name, Value, _, _}, Lines) -> lists:keystore(Name, 1, Lines, {Name, Value}) end,
    Merged = lists:foldl(Replace, [ {Name, Value} || {Name, Value, _, _} <- Existing ], Requested),

    %% Skip the validators, which would look for files that only the next pod will mount.
    Generated = cuttlefish_generator:map({Translations, Mappings, []}, Merged),
    true = is_list(Generated),
    [ {cuttlefish_variable:format(Written), Path, Value}
      || {_, _, Written, Path} <- Requested, {ok, Value} <- [lookup(Path, Generated)] ].


schema_files() ->
    [ filename:join(Dir, File)
      || {Application, _, _} <- application:which_applications(),
         Private <- [code:priv_dir(Application)],
         is_list(Private),
         Dir <- [filename:join(Private, "schema")],
         {ok, Files} <- [erl_prim_loader:list_dir(Dir)],
         File <- Files,
         lists:suffix(".schema", File) ].


%% Returns the current name, the value, the name as it was written, and the path of each line that
%% has a mapping.
mapped_lines(Lines, Aliases, Mappings) ->
    [ {Name, Value, Written, Path}
      || {Written, Value} <- Lines,
         Name <- [proplists:get_value(Written, Aliases, Written)],
         [Path | _] <- [paths(Name, Mappings)] ].


paths(Name, Mappings) ->
    [ [ list_to_atom(Word) || Word <- string:tokens(cuttlefish_mapping:mapping(Mapping), ".") ]
      || Mapping <- Mappings,
         cuttlefish_variable:is_fuzzy_match(Name, cuttlefish_mapping:variable(Mapping)) ].
