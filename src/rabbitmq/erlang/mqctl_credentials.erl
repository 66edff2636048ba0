%% Tests, reads and changes passwords and the Erlang cookie.
%%
%% The CLI isn't an option: `rabbitmqctl authenticate_user` and `change_password` either expose the
%% password in the process list or hang on RabbitMQ 4.
-module(mqctl_credentials).

-export([disclose/1, change_password/1, open_users/1]).
-export([accepts/2,
         restricts_login/1,
         backends/0,
         password_backends/2,
         fingerprint/1,
         next_cookie/0,
         is_created_by_mqctl/1]).


%% The broker's current Erlang cookie and the password it was started with, each as base64 or
%% `null`.
-spec disclose(map()) -> map().
disclose(_Input) ->
    #{
      cookie => base64:encode(atom_to_binary(erlang:get_cookie(), utf8)),
      password =>
          mqctl_errors:or_null(fun() -> base64:encode(iolist_to_binary(initial_password())) end)
     }.


%% The database stores only a hash. The built-in chart passes the password in a separate file.
initial_password() ->
    try
        {ok, Password} = application:get_env(rabbit, default_pass),
        iolist_to_binary(Password)
    catch
        _:_ ->
            {ok, [[{rabbit, Settings}]]} = file:consult(in_home("default-user.config")),
            proplists:get_value(default_pass, Settings)
    end.


-spec change_password(map()) -> ok.
change_password(#{<<"username">> := Username, <<"password">> := Password}) ->
    ok = rabbit_auth_backend_internal:change_password(Username, Password, <<"mqctl">>).


%% Users whose password is their username or one of the guesses. `loopback_users` don't count,
%% because they can only connect from the broker's own host.
-spec open_users(map()) -> [binary()].
open_users(#{<<"guesses">> := Guesses}) ->
    Local = application:get_env(rabbit, loopback_users, []),
    [ mqctl_text:from_bytes(Name)
      || Row <- rabbit_auth_backend_internal:list_users(),
         Name <- [proplists:get_value(user, Row)],
         not lists:member(Name, Local),
         lists:any(fun(Password) -> accepts(Name, Password) end, [Name | Guesses]) ].


%% Checks only the internal backend, and logs nothing.
-spec accepts(binary(), binary()) -> boolean().
accepts(Username, Password) ->
    element(
      1,
      rabbit_auth_backend_internal:user_login_authentication(Username, [{password, Password}])) =:=
    ok.


%% Whether a login from another pod takes more than a password that the internal backend accepts.
-spec restricts_login(binary()) -> boolean().
restricts_login(Username) ->
    Setting = fun(Key) -> application:get_env(rabbit, Key, []) end,
    Authorizers =
        lists:flatten([ Modules
                        || {rabbit_auth_backend_internal, Modules} <- Setting(auth_backends) ]),
    lists:member(true,
                 [Authorizers -- [rabbit_auth_backend_internal] =/= [],
                  not lists:member('PLAIN', Setting(auth_mechanisms)),
                  lists:member(Username, Setting(loopback_users)),
                  Setting(proxy_protocol),
                  Setting(tcp_listeners) =:= [] andalso
                  lists:member({fail_if_no_peer_cert, true}, Setting(ssl_options))]).


-spec backends() -> [module()].
backends() ->
    {ok, Backends} = application:get_env(rabbit, auth_backends),
    Cached = application:get_env(rabbitmq_auth_backend_cache,
                                 cached_backend,
                                 rabbit_auth_backend_internal),
    password_backends(Backends, Cached).


%% The modules that check passwords. The second module in a pair only handles authorization, and the
%% cache resolves to `Cached`.
-spec password_backends([module() | {module(), term()}], module() | {module(), term()}) ->
          [module()].
password_backends(Backends, Cached) ->
    [ case authenticator(Backend) of
          rabbit_auth_backend_cache -> authenticator(Cached);
          Module -> Module
      end
      || Backend <- Backends ].


authenticator({Module, _Authorizers}) -> Module;
authenticator(Module) -> Module.


%% SHA-256 as lowercase hex.
-spec fingerprint(iodata()) -> binary().
fingerprint(Data) ->
    <<Hash:256>> = crypto:hash(sha256, Data),
    iolist_to_binary(io_lib:format("~64.16.0b", [Hash])).


%% The cookie that the broker would read on its next start. Fails if the environment variable
%% overrides the file.
-spec next_cookie() -> binary().
next_cookie() ->
    "" = os:getenv("RABBITMQ_ERLANG_COOKIE", ""),
    {ok, Content} = file:read_file(in_home(".erlang.cookie")),
    re:replace(Content, "[\r\n]+$", "", [{return, binary}]).


in_home(File) ->
    {ok, [[Home]]} = init:get_argument(home),
    filename:join(Home, File).


%% Whether a user with these tags was created for any release.
-spec is_created_by_mqctl([binary()]) -> boolean().
is_created_by_mqctl(Tags) ->
    [ Tag || <<"mqctl:", _/binary>> = Tag <- Tags ] =/= [].
