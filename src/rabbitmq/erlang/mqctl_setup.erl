%% What a broker was told to set up, and what it has. `doctor` compares the two.
-module(mqctl_setup).

-export([listeners/0, accounts/1, names/0, declared_plugins/0]).


-spec listeners() -> map().
listeners() ->
    %% RabbitMQ's table has the protocols, but can lose rows in a partition. So the ports come from
    %% Ranch.
    Protocols = mqctl_records:listeners(),
    Open = [ mqctl_errors:or_null(fun() -> ranch:get_port(Listener) end)
             || {Listener, _} <- ranch_server:get_listener_sups() ],
    Ports = lists:usort(Open ++ [ Port || {Port, clustering} <- Protocols ]),
    Tls = application:get_env(rabbit, ssl_options, []),
    #{
      open => [ #{port => Port, protocol => proplists:get_value(Port, Protocols, null)}
                || Port <- Ports, is_integer(Port) ],
      pathPrefix => text(application:get_env(rabbitmq_management, path_prefix, "")),
      authorityFile => hd([ text(File) || {cacertfile, File} <- Tls ] ++ [null]),
      requiresProxyProtocol => application:get_env(rabbit, proxy_protocol, false),
      streamRedirect => stream_redirect(whereis(rabbit_stream_sup))
     }.


stream_redirect(undefined) -> null;
stream_redirect(_Supervisor) ->
    mqctl_errors:or_null(fun() -> plain_stream_address(rabbit_stream:port()) end).


%% The port is `undefined` if the plugin only listens for TLS.
plain_stream_address(undefined) -> null;
plain_stream_address(Port) -> #{host => text(rabbit_stream:host()), port => Port}.


%% Returns `null` if another backend can supply users or permissions.
-spec accounts(binary()) -> map() | null.
accounts(Username) ->
    case has_only_internal_users() of
        true -> internal_accounts(declared_user(Username));
        false -> null
    end.


has_only_internal_users() ->
    lists:usort(application:get_env(rabbit, auth_backends, [])) =:= [rabbit_auth_backend_internal].


users() ->
    [ proplists:get_value(user, Row) || Row <- rabbit_auth_backend_internal:list_users() ].


%% mqctl assumes `guest` if it can't read the Secret. The setting may be encrypted.
declared_user(<<"guest">> = Guest) ->
    mqctl_errors:or_else(
      fun() -> iolist_to_binary(application:get_env(rabbit, default_user, Guest)) end, Guest);
declared_user(Username) ->
    Username.


internal_accounts(Declared) ->
    Users = users(),
    Exists = lists:member(Declared, Users),
    Vhosts = lists:sort(rabbit_vhost:list_names()),
    Default = application:get_env(rabbit, default_vhost, <<"/">>),
    #{
      count => length(Users),
      declared => #{
                    name => text(Declared),
                    exists => Exists,
                    hasPermissions => Exists andalso has_permissions(Declared)
                   },
      %% Each lookup scans all permissions, so a long list of users isn't checked.
      nobodyHasPermissions =>
          length(Users) =< 20 andalso not lists:any(fun(User) -> has_permissions(User) end, Users),
      vhost => hd([ text(Default) || lists:member(Default, Vhosts) ] ++
                  [ text(Vhost) || Vhost <- lists:sublist(Vhosts, 1) ] ++ [null]),
      importsDefinitions => imports_definitions()
     }.


has_permissions(User) ->
    rabbit_auth_backend_internal:list_user_permissions(User) =/= [].


imports_definitions() ->
    Files = [ application:get_env(Application, load_definitions, none)
              || Application <- [rabbit, rabbitmq_management] ],
    Files =/= [none, none] orelse
    lists:keymember(import_backend, 1, application:get_env(rabbit, definitions, [])).


%% Each list is complete or `null`, because a name that isn't in it is reported as missing.
-spec names() -> map().
names() ->
    Types = [ atom_to_list(Type) || {Type, _} <- rabbit_registry:lookup_all(exchange) ],

    %% A plugin is stored as NAME-VERSION or NAME-VERSION.ez. `rabbit_plugins:list` would open each.
    Plugins = [ hd(string:lexemes(File, "-."))
                || Directory <- string:lexemes(rabbit_plugins:plugins_dir(), ":"),
                   File <- filelib:wildcard("[a-z]*", Directory) ],
    #{
      users => complete(has_only_internal_users() andalso users()),
      vhosts => complete(rabbit_vhost:list_names()),
      exchangeTypes => complete(Types),
      plugins => complete(Plugins =/= [] andalso Plugins)
     }.


complete(Names) when is_list(Names), length(Names) =< 500 ->
    [ text(Name) || Name <- lists:usort(Names) ];
complete(_UnknownOrTooMany) -> null.


-spec declared_plugins() -> map().
declared_plugins() ->
    %% Bitnami's image reads the second variable.
    Variables =
        os:getenv("RABBITMQ_ENABLED_PLUGINS", "") ++ " " ++ os:getenv("RABBITMQ_PLUGINS", ""),
    #{
      inFile => rabbit_plugins:read_enabled(rabbit_plugins:enabled_plugins_file()),
      inEnvironment => [ text(Name)
                         || Name <- string:lexemes(Variables, " ,;\n\"[]."), Name =/= "ALL" ]
     }.


text(Binary) when is_binary(Binary) -> mqctl_text:from_bytes(Binary);
text(String) -> text(unicode:characters_to_binary(String)).
