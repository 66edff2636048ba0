% A field of the status: the settings of `ConfText` (rabbitmq.conf) and `AdvancedText` (advanced.config) that this
% broker does not run with.
% Its files prove nothing: the kubelet updates a mounted file, and the broker reads it only when it boots.
% So this translates the lines as the boot does, and compares the result with the application environment.
% Source: RabbitMQ, `rabbit_prelaunch_conf`.
differingSettings => T(fun() ->
  true = R,
  ConfText = base64:decode("CONF_TEXT"),
  AdvancedText = base64:decode("ADVANCED_TEXT"),

  Lookup = fun
    Descend([], Value) -> {ok, Value};
    Descend([Key | Rest], Entries) when is_list(Entries) ->
      case lists:keyfind(Key, 1, Entries) of {_, Inner} -> Descend(Rest, Inner); _ -> undefined end;
    Descend(_, _) -> undefined
  end,
  Running = fun([App | Path]) -> Lookup(Path, application:get_all_env(App)) end,

  % Texts and lists may contain secrets.
  Describe = fun
    ({ok, Value}) when is_number(Value); is_atom(Value) -> iolist_to_binary(io_lib:format("~w", [Value]));
    (_) -> null
  end,

  % RabbitMQ and its plugins write these values themselves. Source: the calls of `application:set_env` in RabbitMQ 4.3.
  Rewritten = [
    [rabbit, collect_statistics], [rabbit, backing_queue_module], [rabbit, channel_interceptor_priorities],
    [rabbitmq_auth_backend_oauth2, key_config], [amqp_client, gen_server_call_timeout], [observer_cli, plugins],
    [prometheus, collectors], [prometheus, instrumenters], [kernel, prevent_overlapping_partitions]
  ] ++ [[rabbit, ssl_options] || lists:keymember(rabbitmq_trust_store, 1, application:which_applications())],

  Compare = fun(Name, Path, Wanted) ->
    [#{key => iolist_to_binary(Name), found => Describe(Found)}
      || not lists:member(lists:sublist(Path, 2), Rewritten), Found <- [Running(Path)], Found /= {ok, Wanted}]
  end,

  Advanced = try
    {ok, Tokens, _} = erl_scan:string(unicode:characters_to_list(AdvancedText)),
    {ok, Apps} = erl_parse:parse_term(Tokens),
    [{[App, Key], Value} || {App, Entries} <- Apps, {Key, Value} <- Entries]
  catch _:_ -> [] end,

  CompareConf = fun() ->
    SchemaFiles = [filename:join(Folder, File)
      || {App, _, _} <- application:which_applications(),
         Private <- [code:priv_dir(App)], is_list(Private), Folder <- [filename:join(Private, "schema")],
         {ok, Files} <- [erl_prim_loader:list_dir(Folder)], File <- Files, lists:suffix(".schema", File)],
    {Translations, Mappings, _} = cuttlefish_schema:files(SchemaFiles),

    % A renamed setting keeps its old name as an alias, such as `channel_max` in RabbitMQ 4.3. Older versions have none.
    Aliases = try
      [{Alias, cuttlefish_mapping:variable(Mapping)} || Mapping <- Mappings, Alias <- cuttlefish_mapping:aliases(Mapping)]
    catch error:undef -> [] end,
    Resolve = fun(Name) -> proplists:get_value(Name, Aliases, Name) end,

    % Settings of a plugin that does not run have no mapping.
    PathsOf = fun(Variable) ->
      [[list_to_atom(Word) || Word <- string:tokens(cuttlefish_mapping:mapping(Mapping), ".")]
        || Mapping <- Mappings, cuttlefish_variable:is_fuzzy_match(Variable, cuttlefish_mapping:variable(Mapping))]
    end,
    Requested = [{Name, Value, Path}
      || {Name, Value} <- conf_parse:parse(binary_to_list(ConfText)), [Path | _] <- [PathsOf(Resolve(Name))]],

    % Several lines can make up one value, such as the list of listeners. So the lines of the chart are needed too.
    #{config_files := ConfFiles} = rabbit_prelaunch_conf:get_config_state(),
    Existing = [{Resolve(Name), Value} || {Name, Value} <- cuttlefish_conf:files(ConfFiles), PathsOf(Resolve(Name)) =/= []],
    Replace = fun({Name, Value, _}, Lines) -> lists:keystore(Resolve(Name), 1, Lines, {Resolve(Name), Value}) end,

    % Without validators: they would look for files that only the next pod mounts.
    Generated = cuttlefish_generator:map({Translations, Mappings, []}, lists:foldl(Replace, Existing, Requested)),
    true = is_list(Generated),

    % advanced.config replaces whole keys of an application.
    [Compare(cuttlefish_variable:format(Name), Path, Wanted)
      || {Name, _, Path} <- Requested, not lists:keymember(lists:sublist(Path, 2), 1, Advanced),
         {ok, Wanted} <- [Lookup(Path, Generated)]]
  end,

  lists:append(
    [Compare(io_lib:format("~w.~w", Path), Path, Wanted) || {Path, Wanted} <- Advanced]
    ++ case ConfText of <<>> -> []; _ -> CompareConf() end)
end),
