%% Tests an AMQP login over TLS. Runs in the broker, because the user's machine may have no route to
%% the pods.
-module(mqctl_tls).

-export([log_in/1]).


%% Returns the fingerprint of the certificate that the broker presented, for the caller to verify.
-spec log_in(map()) -> #{accepted | untested | failed => binary()}.
log_in(#{<<"username">> := Username, <<"password">> := Password}) ->
    case obstacles() of
        [Setting | _] ->
            #{untested => Setting};
        [] ->
            try
                connect(Username, Password)
            catch
                _:Reason:Stack -> #{failed => mqctl_errors:cause(Reason, Stack)}
            end
    end.


%% The rabbitmq.conf settings that rule out the test.
obstacles() ->
    Options = setting(ssl_options),
    Mounts = ["/mqctl/tls/tls.crt", "/etc/rabbitmq-tls/tls.crt"],
    Checks = [{<<"ssl_options.fail_if_no_peer_cert">>,
               proplists:get_value(fail_if_no_peer_cert, Options)},
              {<<"ssl_options.certfile">>,
               not lists:member(proplists:get_value(certfile, Options), Mounts)},
              {<<"proxy_protocol">>, setting(proxy_protocol)},
              {<<"auth_mechanisms">>, not lists:member('PLAIN', setting(auth_mechanisms))},
              {<<"auth_backends">>,
               not lists:member(rabbit_auth_backend_internal, setting(auth_backends))}],
    [ Name || {Name, true} <- Checks ].


setting(Key) ->
    application:get_env(rabbit, Key, []).


%% Source: AMQP 0-9-1, class `connection` (10), with the methods `start` (10), `start-ok` (11) and
%% `tune` (30).
connect(Username, Password) ->
    Port =
        case hd(setting(ssl_listeners)) of
            {_Address, Number} -> Number;
            Number -> Number
        end,
    {ok, Socket} =
        ssl:connect({127, 0, 0, 1}, Port, [binary, {active, false}, {verify, verify_none}], 8000),
    {ok, Certificate} = ssl:peercert(Socket),

    ok = ssl:send(Socket, <<"AMQP", 0, 0, 9, 1>>),
    10 = receive_method(Socket),
    Plain = <<0, Username/binary, 0, Password/binary>>,
    StartOk = <<10:16, 11:16, 0:32, 5, "PLAIN", (byte_size(Plain)):32, Plain/binary, 5, "en_US">>,
    ok = ssl:send(Socket, <<1, 0:16, (byte_size(StartOk)):32, StartOk/binary, 206>>),
    Answer = receive_method(Socket),
    ssl:close(Socket),

    %% A broker sends `tune` only after a valid login.
    case Answer of
        30 -> #{accepted => mqctl_credentials:fingerprint(Certificate)};
        _ -> #{failed => <<"the broker rejected the password">>}
    end.


receive_method(Socket) ->
    case ssl:recv(Socket, 7, 8000) of
        {ok, <<1, 0:16, Size:32>>} ->
            {ok, <<10:16, Method:16, _/binary>>} = ssl:recv(Socket, Size + 1, 8000),
            Method;
        {error, Reason} ->
            Reason
    end.
