%% Predicts whether this broker would admit a client, as far as that's possible without its
%% password.
-module(mqctl_admission).

-export([connected/0, refused/2, login_refusals/2, backends/0]).


%% Up to 20 of the clients on this broker. Each way to connect gets a place before any gets a second
%% one.
-spec connected() -> [map()].
connected() ->
    Add = fun(Rows, Found) -> lists:umerge(logins(Rows), Found) end,
    Logins = mqctl_metrics:fold_facts(node(), connection_created, Add, []),
    Sample = lists:ukeysort(1, Logins),

    Backends = backends(),
    Clients = [ describe(Login, Backends)
                || Login <- lists:sublist(Sample ++ (Logins -- Sample), 200) ],
    Kinds = maps:values(maps:from_list([ {maps:without([<<"user">>, <<"vhost">>], Client), Client}
                                         || Client <- Clients ])),
    lists:sublist(Kinds ++ (Clients -- Kinds), 20).


%% Connections from within the broker have no port.
logins(Rows) ->
    Column =
        fun(Key) ->
                lists:zipwith(fun proplists:get_value/2, lists:duplicate(length(Rows), Key), Rows)
        end,
    Ways = lists:zip3(Column(port),
                      Column(protocol),
                      lists:zip(Column(auth_mechanism), Column(ssl_protocol))),
    IsComplete = [{is_integer, '$1'}, {is_binary, '$2'}, {is_binary, '$3'}],
    Logins = mqctl_columns:match(lists:zip3(Ways, Column(user), Column(vhost)),
                                 {{{'$1', '_', '_'}, '$2', '$3'}, IsComplete, ['$_']}),
    lists:usort(Logins).


describe({{Port, Protocol, {Mechanism, Tls}}, User, Vhost}, Backends) ->
    IsMqtt = is_tuple(Protocol) andalso lists:member(element(1, Protocol), ['MQTT', 'Web MQTT']),
    #{
      <<"user">> => mqctl_text:from_bytes(User, 128),
      <<"vhost">> => mqctl_text:from_bytes(Vhost, 128),
      <<"port">> => Port,
      <<"isMqtt">> => IsMqtt,
      <<"mechanism">> => mechanism(IsMqtt, Mechanism, User),
      <<"tlsVersion">> => tls_version(mqctl_clients:text(Tls)),
      <<"backends">> => possible_backends(User, Backends)
     }.


%% MQTT has no SASL, and an anonymous client can only be recognized by its user.
mechanism(true, _Mechanism, User) ->
    case anonymous_mqtt_user() of
        User -> <<"ANONYMOUS">>;
        _ -> null
    end;
mechanism(false, Mechanism, _User) when is_binary(Mechanism) ->
    mqctl_text:from_bytes(Mechanism, 32);
mechanism(false, _None, _User) ->
    null.


anonymous_mqtt_user() ->
    application:get_env(rabbitmq_mqtt, allow_anonymous, false) andalso
    application:get_env(rabbit,
                        anonymous_login_user,
                        application:get_env(rabbitmq_mqtt, default_user, none)).


tls_version(<<"tls", _/binary>> = Version) -> Version;
tls_version(_None) -> null.


%% RabbitMQ doesn't record which backend accepted a user.
possible_backends(User, Backends) ->
    case {lists:member(<<"internal">>, Backends), rabbit_auth_backend_internal:lookup_user(User)} of
        {true, {ok, _}} -> [<<"internal">>];
        _ -> Backends -- [<<"internal">>]
    end.


%% The short names of the backends that check passwords, such as `ldap`.
-spec backends() -> [binary()].
backends() ->
    [ iolist_to_binary(string:replace(atom_to_list(Module), "rabbit_auth_backend_", ""))
      || Module <- mqctl_credentials:backends() ].


%% Each refusal with its client. A missing listener is reported on its own, so its clients are
%% skipped.
-spec refused([map()], [map()]) -> [{map(), map()}].
refused(Clients, Listeners) ->
    Needed = lists:append([ maps:get(<<"backends">>, Client) || Client <- Clients ]),
    Backends = [ {Backend, is_reachable(servers(Backend))}
                 || Backend <- backends(), lists:member(Backend, Needed) ],
    Options = [ {maps:get(port, Listener), maps:get(options, Listener)} || Listener <- Listeners ],

    [ {Client, Refusal}
      || Client <- Clients,
         {_, Own} <- [lists:keyfind(maps:get(<<"port">>, Client), 1, Options)],
         Refusal <- backend_refusals(maps:get(<<"backends">>, Client), Backends) ++
                    protocol_refusals(Client) ++ tls_refusals(Client, Own) ].


backend_refusals(Possible, Backends) ->
    Names = lists:join(" or ", Possible),
    case lists:usort([ IsReachable
                       || {Backend, IsReachable} <- Backends, lists:member(Backend, Possible) ]) of
        [] -> [refusal(backends, ["the ", Names, " backend is no longer enabled"])];
        [false] -> [refusal(null, ["the ", Names, " backend can't reach its server"])];
        _ -> []
    end.


protocol_refusals(#{<<"isMqtt">> := false, <<"user">> := User, <<"mechanism">> := Mechanism}) ->
    login_refusals(mqctl_text:to_bytes(User), Mechanism);
protocol_refusals(#{<<"user">> := User, <<"vhost">> := Vhost, <<"mechanism">> := Mechanism}) ->
    Setting = fun(Key) ->
                      rabbit_data_coercion:to_binary(application:get_env(rabbitmq_mqtt, Key, <<>>))
              end,
    Exchange =
        rabbit_exchange:lookup({resource, mqctl_text:to_bytes(Vhost), exchange, Setting(exchange)}),
    IsLockedOut = Mechanism =:= <<"ANONYMOUS">> andalso not is_binary(anonymous_mqtt_user()),

    lists:append([login_refusals(mqctl_text:to_bytes(User), null),
                  [ refusal(mechanisms, "anonymous MQTT logins are turned off") || IsLockedOut ],
                  [ refusal(null, "the virtual host in `mqtt.vhost` doesn't exist")
                    || not rabbit_vhost:exists(Setting(vhost)) ],
                  [ refusal(null, "the exchange in `mqtt.exchange` doesn't exist")
                    || Exchange =:= {error, not_found} ]]).


%% What stops a login from another pod, even with the right password.
-spec login_refusals(binary(), binary() | null) -> [map()].
login_refusals(User, Mechanism) ->
    Configured = application:get_env(rabbit, auth_mechanisms, []),
    Offered = [ atom_to_binary(Name, utf8)
                || {Name, _} <- rabbit_registry:lookup_all(auth_mechanism),
                   lists:member(Name, Configured) ],
    IsLocalOnly = lists:member(User, application:get_env(rabbit, loopback_users, [])),

    [ refusal(mechanisms, ["the ", Mechanism, " mechanism is no longer offered"])
      || not lists:member(Mechanism, [null | Offered]) ] ++
    [ refusal(loopbackUsers, "it may only connect from localhost") || IsLocalOnly ].


%% A client negotiates the newest version it can, so it probably also supports older ones.
tls_refusals(Client, Options) ->
    Used = maps:get(<<"tlsVersion">>, Client),
    [ refusal(tls, ["it uses ", Used, ", which is no longer offered"])
      || is_binary(Used),
         [_ | _] = Versions <- [proplists:get_value(versions, Options)],
         atom_to_binary(lists:min(Versions), utf8) > Used ].


refusal(Restriction, Reason) ->
    #{restriction => Restriction, reason => iolist_to_binary(Reason)}.


servers(<<"ldap">>) ->
    Port = application:get_env(rabbitmq_auth_backend_ldap, port, 389),
    [ {Host, Port}
      || Hosts <- [application:get_env(rabbitmq_auth_backend_ldap, servers, [])],
         is_list(Hosts),
         Host <- Hosts ];
servers(<<"http">>) ->
    servers_in(rabbitmq_auth_backend_http, [user_path]);
servers(<<"oauth2">>) ->
    servers_in(rabbitmq_auth_backend_oauth2, [jwks_uri, jwks_url]);
servers(_Backend) ->
    [].


servers_in(Application, Keys) ->
    Settings =
        application:get_all_env(Application) ++ application:get_env(Application, key_config, []),
    [ {Host, maps:get(port, Parts, maps:get(Scheme, #{"https" => 443}, 80))}
      || {Key, Url} <- Settings,
         lists:member(Key, Keys),
         #{scheme := Scheme, host := Host} = Parts <- [uri_string:parse(
                                                         rabbit_data_coercion:to_list(Url))] ].


%% A backend without known servers gets the benefit of the doubt.
is_reachable(Servers) ->
    Servers =:= [] orelse
    lists:any(fun(Server) -> answers(Server, inet) orelse answers(Server, inet6) end, Servers).


answers({Host, Port}, Family) ->
    case mqctl_errors:tolerate(fun() ->
                                       gen_tcp:connect(Host, Port, [Family, {active, false}], 2000)
                               end) of
        {ok, Socket} -> gen_tcp:close(Socket) =:= ok;
        _ -> false
    end.
