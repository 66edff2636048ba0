%% The listeners of all protocols, as a client outside the pod finds them.
-module(mqctl_listeners).

-export([open/0, check/1, requirement/1, connect/1]).


%% Leaves out listeners that are suspended, or that aren't bound to one of the pod's addresses.
-spec open() -> [map()].
open() ->
    Protocols = mqctl_records:listeners(),
    {ok, Interfaces} = inet:getifaddrs(),
    Addresses =
        lists:sort([ Address
                     || {_, Facts} <- Interfaces, {addr, Address} <- Facts, is_routable(Address) ]),

    ByPort = [ {Port,
                #{
                  port => Port,
                  address => Address,
                  protocol => proplists:get_value(Port, Protocols, unknown),
                  options => Options
                 }}
               || {Listener, _} <- ranch_server:get_listener_sups(),
                  {Host, Port} <- [mqctl_errors:or_null(fun() -> ranch:get_addr(Listener) end)],
                  is_integer(Port),
                  Options <- [maps:get(socket_opts, ranch:get_transport_options(Listener), [])],
                  Address <- Addresses,
                  covers(Host, Address, Options) ],
    [ Listener || {_, Listener} <- lists:sublist(lists:ukeysort(1, ByPort), 32) ].


is_routable({First, _, _, _}) -> First =/= 127;
is_routable(Address) -> not lists:member(element(1, Address), [0, 16#fe80]).


covers({0, 0, 0, 0}, Address, _Options) -> tuple_size(Address) =:= 4;
covers({0, 0, 0, 0, 0, 0, 0, 0}, Address, Options) ->
    tuple_size(Address) =:= 8 orelse not lists:member({ipv6_v6only, true}, Options);
covers(Host, Address, _Options) -> Host =:= Address.


%% RabbitMQ opens a TLS port even with a key or ciphers that can't work, so that takes a handshake.
-spec check(map()) -> map().
check(Listener) ->
    Refusal =
        case {requirement(Listener), has_tls(Listener)} of
            {null, true} -> handshake(Listener);
            {Requirement, _} -> Requirement
        end,
    maps:put(refusal, Refusal, maps:with([port, protocol], Listener)).


handshake(Listener) ->
    case connect(Listener) of
        {ssl, {ok, Socket}} ->
            ssl:close(Socket),
            null;
        {ssl, {error, Reason}} ->
            #{reason => <<"the TLS handshake fails (", (tls_error(Reason))/binary, ")">>}
    end.


tls_error({tls_alert, Alert}) -> mqctl_errors:cause(Alert);
tls_error(Reason) -> mqctl_errors:cause(Reason).


%% What the listener demands that an ordinary client doesn't have. Trying anyway would log an error.
-spec requirement(map()) -> map() | null.
requirement(#{protocol := Protocol, options := Options}) ->
    NeedsCertificate = lists:member({verify, verify_peer}, Options) andalso
        proplists:get_value(fail_if_no_peer_cert, Options) =:= true,
    case {application:get_env(application_of(Protocol), proxy_protocol, false), NeedsCertificate} of
        {true, _} ->
            #{restriction => proxyProtocol, reason => <<"it requires the PROXY protocol">>};
        {_, true} -> #{restriction => tls, reason => <<"it requires a client certificate">>};
        _ -> null
    end.


application_of(Protocol) ->
    case string:lexemes(atom_to_list(Protocol), "/") of
        ["amqp" | _] -> rabbit;
        ["mqtt" | _] -> rabbitmq_mqtt;
        ["stomp" | _] -> rabbitmq_stomp;
        [_, "web-mqtt"] -> rabbitmq_web_mqtt;
        [_, "web-stomp"] -> rabbitmq_web_stomp;
        _ -> none
    end.


has_tls(#{options := Options}) ->
    lists:any(fun(Key) -> lists:keymember(Key, 1, Options) end, [certfile, cert, certs_keys]).


%% The connection never leaves the pod, so there's no need to verify the certificate.
-spec connect(map()) -> {ssl | gen_tcp, {ok, term()} | {error, term()}}.
connect(#{address := Address, port := Port} = Listener) ->
    Options = [binary, {active, false}, {nodelay, true}],
    case has_tls(Listener) of
        true ->
            {ssl, ssl:connect(Address,
                              Port,
                              [{verify, verify_none}, {log_level, none} | Options],
                              4000)};
        false -> {gen_tcp, gen_tcp:connect(Address, Port, Options, 4000)}
    end.
