%% What depends on this broker's plugins and listeners.
-module(mqctl_features).

-export([read/0, plugin_use/1]).


%% Each entry in `uses` has the `plugins` and the `port` that its `objects` and `holders`
%% (connections or channels) need.
-spec read() -> map().
read() ->
    Available = rabbit_plugins:list(rabbit_plugins:plugins_dir()),
    #{
      enabled => rabbit_plugins:read_enabled(rabbit_plugins:enabled_plugins_file()),
      dependencies =>
          maps:from_list(mqctl_records:fields(plugin, [name, dependencies], Available)),
      uses => exchanges() ++ parameters() ++ connections()
     }.


%% A plugin only counts as `unused` if all that it offers is an exchange type or a backend. Any
%% other may have clients that aren't connected right now.
-spec plugin_use([atom()]) -> #{atom() => objects | unused | unknown}.
plugin_use(Plugins) ->
    WithObjects =
        [ Plugin || {Type, _} <- mqctl_exchanges:by_type(), Plugin <- provider(exchange, Type) ] ++
        lists:append([ maps:get(plugins, Use) || Use <- parameters() ]),
    ExchangeTypes = [ Plugin
                      || {_, Module} <- rabbit_registry:lookup_all(exchange),
                         Plugin <- plugin_of(Module),
                         lists:suffix("_exchange", atom_to_list(Plugin)) ],
    Backends = [ Plugin
                 || Plugin <- Plugins,
                    lists:prefix("rabbitmq_auth_backend_", atom_to_list(Plugin)) ],
    Unused = ExchangeTypes ++ (Backends -- backend_plugins(configured_backends())),

    %% The last entry for a plugin wins.
    maps:from_list(
      [ {Plugin, Use}
        || {Use, Group} <- [{unknown, Plugins}, {unused, Unused}, {objects, WithObjects}],
           Plugin <- Group ]).


backend_plugins({Authenticator, Authorizers}) -> backend_plugins([Authenticator, Authorizers]);
backend_plugins(Backends) when is_list(Backends) ->
    lists:append([ backend_plugins(Backend) || Backend <- Backends ]);
backend_plugins(Module) -> plugin_of(Module).


configured_backends() ->
    Cached = application:get_env(rabbitmq_auth_backend_cache, cached_backend, []),
    lists:flatten([Cached, application:get_env(rabbit, auth_backends, [])]).


exchanges() ->
    [ #{
        plugins => [Plugin],
        objects => mqctl_columns:match(mqctl_text:resource_names(Names),
                                       {'$1', [], [[exchange, '$1']]}),
        holders => mqctl_channels:ids(publishers(Names))
       }
      || {Type, Names} <- mqctl_exchanges:by_type(), Plugin <- provider(exchange, Type) ].


publishers(Exchanges) ->
    Columns = #{channel => '$1', exchange => '$2'},
    Channels = mqctl_metrics:select(channel_exchange_metrics, Columns, [], {{'$2', '$1'}}),
    lists:usort(lists:append(mqctl_columns:lookup(Exchanges, maps:from_list(group(Channels)), []))).


%% Shovels and federation upstreams, for example.
parameters() ->
    [ #{
        plugins => [Plugin],
        objects => [[Component,
                     [ mqctl_text:from_bytes(proplists:get_value(Key, Parameter))
                       || Key <- [vhost, name] ]]]
       }
      || Parameter <- rabbit_runtime_parameters:list(),
         Component <- [proplists:get_value(component, Parameter)],
         Plugin <- provider(runtime_parameter, Component) ].


connections() ->
    {Pids, Facts} = lists:unzip(mqctl_metrics:all_facts(connection_created)),
    Column =
        fun(Key) ->
                lists:zipwith(fun proplists:get_value/2, lists:duplicate(length(Facts), Key), Facts)
        end,
    Kinds =
        lists:zip3(Column(port), Column(protocol), lists:zip(Column(auth_mechanism), Column(user))),

    %% Connections from within the broker have no port.
    [ #{
        port => Port,
        plugins =>
            protocol_plugin(Protocol) ++ provider(auth_mechanism, Mechanism) ++ login_plugins(User),
        holders => mqctl_channels:ids(Holders)
       }
      || {{Port, Protocol, {Mechanism, User}}, Holders} <- group(lists:zip(Kinds, Pids)),
         is_integer(Port) ].


protocol_plugin({'MQTT', _}) -> [rabbitmq_mqtt];
protocol_plugin({'Web MQTT', _}) -> [rabbitmq_web_mqtt];
protocol_plugin({'STOMP', _}) -> [rabbitmq_stomp];
protocol_plugin({'Web STOMP', _}) -> [rabbitmq_web_stomp];
protocol_plugin({'AMQP', "1.0"}) -> [rabbitmq_amqp1_0];
protocol_plugin(<<"stream">>) -> [rabbitmq_stream];
protocol_plugin(_BuiltIn) -> [].


%% RabbitMQ doesn't record which backend accepted a user, so all of them count for a user that isn't
%% in its own database.
login_plugins(User) ->
    Configured = configured_backends(),
    Backends = lists:filter(fun erlang:is_atom/1, Configured) ++
        [ Authenticator || {Authenticator, _} <- Configured ],
    [ Plugin
      || Backend <- Backends,
         Plugin <- plugin_of(Backend),
         is_binary(User) andalso
         rabbit_auth_backend_internal:lookup_user(User) =:= {error, not_found} ].


%% The plugin that registered this name, if any.
provider(Class, Name) when is_binary(Name) ->
    provider(Class, rabbit_registry:binary_to_type(Name));
provider(Class, Name) ->
    [ Plugin
      || is_atom(Name),
         {ok, Module} <- [rabbit_registry:lookup_module(Class, Name)],
         Plugin <- plugin_of(Module) ].


plugin_of(Module) ->
    [ Application
      || {ok, Application} <- [application:get_application(Module)], Application =/= rabbit ].


group(Pairs) ->
    sofs:to_external(sofs:relation_to_family(sofs:relation(Pairs))).
