%% Acts as an AMQP client: logs in over the pod's address, opens a channel and publishes with a
%% confirm.
%%
%% `doctor` reports the refusals in a broker's log. So the probe first asks how far it would get,
%% goes only that far, and closes its connection properly.
-module(mqctl_probe).

-export([log_in/2]).


%% Returns the stage that was `reached`, and the `refusal` if there was one. Returns `null` if
%% there's nothing to test. An external backend isn't expected to know the user, unless the caller
%% `expectsLogin`.
-spec log_in([map()], map()) -> map() | null.
log_in(Listeners, #{<<"username">> := Username, <<"password">> := Password} = Input) ->
    Usable = [ Listener
               || Protocol <- [amqp, 'amqp/ssl'],
                  Listener <- Listeners,
                  maps:get(protocol, Listener) =:= Protocol,
                  mqctl_listeners:requirement(Listener) =:= null ],
    IsExpected = maps:get(<<"expectsLogin">>, Input, false) orelse
        lists:member(<<"internal">>, mqctl_admission:backends()),

    case Usable =/= [] andalso IsExpected andalso mqctl_credentials:accepts(Username, Password) of
        true -> with_deadline(fun() -> attempt(hd(Usable), Username, Password) end);
        false -> null
    end;
log_in(_Listeners, _Input) ->
    null.


%% A backend whose server drops packets can hang for minutes. Clients give up after about ten
%% seconds.
with_deadline(Work) ->
    {Pid, Monitor} = spawn_monitor(fun() -> exit({shutdown, mqctl_errors:attempt(Work)}) end),
    receive
        {'DOWN', Monitor, _, _, {shutdown, {ok, Result}}} -> Result;
        {'DOWN', Monitor, _, _, {shutdown, {failed, Message}}} ->
            mqctl_errors:fail("~ts", [Message])
    after
        10000 ->
            exit(Pid, kill),
            #{
              reached => nothing,
              refusal => #{reason => <<"there was no response within 10 seconds">>}
             }
    end.


attempt(Listener, Username, Password) ->
    put(reached, nothing),
    try
        [ throw({refused, Refusal})
          || Refusal <- mqctl_admission:login_refusals(Username, <<"PLAIN">>) ],
        User = authenticate(Username, Password),
        Vhost = choose_vhost(User, Username, maps:get(address, Listener)),

        Connection = open(Listener, <<0, Username/binary, 0, Password/binary>>, Vhost),
        try
            use(Connection, User, Vhost)
        after
            close(Connection)
        end,
        #{reached => get(reached)}
    catch
        throw:{refused, Why} -> #{reached => get(reached), refusal => Why}
    end.


authenticate(Username, Password) ->
    case rabbit_access_control:check_user_pass_login(Username, Password) of
        {ok, User} -> User;
        _ -> refuse(backends, "no backend in `auth_backends` accepts it")
    end.


choose_vhost(User, Username, Address) ->
    Granted = [ proplists:get_value(vhost, Row)
                || Row <- rabbit_auth_backend_internal:list_user_permissions(Username) ],
    IsOpen =
        fun(Vhost) ->
                rabbit_vhost_sup_sup:is_vhost_alive(Vhost) andalso
                mqctl_errors:tolerate(
                  fun() ->
                          rabbit_access_control:check_vhost_access(User, Vhost, {ip, Address}, #{})
                  end) =:= ok
        end,
    case lists:search(IsOpen, lists:sublist(lists:sort(Granted), 10)) of
        {value, Found} -> Found;
        false -> refuse(backends, "none of its virtual hosts can be opened")
    end.


%% Source: AMQP 0-9-1, class `connection` (10), with the methods `start` (10), `tune` (30) and
%% `open` (40). Each reply has the next number.
open(Listener, Plain, Vhost) ->
    Connection =
        case mqctl_listeners:connect(Listener) of
            {Transport, {ok, Socket}} -> {Transport, Socket};
            {_, {error, Reason}} ->
                refuse(null, ["the connection fails (", mqctl_errors:cause(Reason), ")"])
        end,
    send(Connection, <<"AMQP", 0, 0, 9, 1>>),
    await(Connection, {10, 10}),

    Properties = <<15, "connection_name", $S, 11:32, "mqctl probe">>,
    StartOk = <<10:16,
                11:16,
                (byte_size(Properties)):32,
                Properties/binary,
                5,
                "PLAIN",
                (byte_size(Plain)):32,
                Plain/binary,
                5,
                "en_US">>,
    send(Connection, frame(1, 0, StartOk)),
    Tuning = await(Connection, {10, 30}),

    send(Connection, frame(1, 0, <<10:16, 31:16, Tuning/binary>>)),
    send(Connection, frame(1, 0, <<10:16, 40:16, (byte_size(Vhost)), Vhost/binary, 0, 0>>)),
    await(Connection, {10, 41}),
    put(reached, connection),
    Connection.


%% `channel.open` is 20.10. During an alarm, a connection that publishes can't even be closed.
use(Connection, User, Vhost) ->
    send(Connection, frame(1, 1, <<20:16, 10:16, 0>>)),
    await(Connection, {20, 11}),
    put(reached, channel),

    Check = fun() ->
                    rabbit_access_control:check_resource_access(
                      User, {resource, Vhost, exchange, <<>>}, write, #{})
            end,
    mqctl_errors:tolerate(Check) =:= ok orelse refuse(backends, "it isn't allowed to publish"),
    rabbit_alarm:get_alarms() =:= [] andalso publish(Connection).


%% `confirm.select` is 85.10, `basic.publish` 60.40 and `basic.ack` 60.80. Nobody can declare a
%% queue that starts with `amq.`. The message is mandatory, so it comes back instead of counting as
%% dropped.
publish(Connection) ->
    send(Connection, frame(1, 1, <<85:16, 10:16, 0>>)),
    await(Connection, {85, 11}),

    Body = binary:copy(<<0>>, 100),
    Method = frame(1, 1, <<60:16, 40:16, 0:16, 0, 15, "amq.mqctl-probe", 1>>),
    send(Connection,
         [Method, frame(2, 1, <<60:16, 0:16, (byte_size(Body)):64, 0:16>>), frame(3, 1, Body)]),
    await(Connection, {60, 80}),
    put(reached, confirm).


close({Transport, Socket} = Connection) ->
    send(Connection, frame(1, 0, <<10:16, 50:16, 200:16, 0, 0:32>>)),
    mqctl_errors:tolerate(fun() -> await(Connection, {10, 51}) end),
    Transport:close(Socket).


frame(Type, Channel, Payload) ->
    <<Type, Channel:16, (byte_size(Payload)):32, Payload/binary, 206>>.


%% The next read reports any error.
send({Transport, Socket}, Data) ->
    Transport:send(Socket, Data).


%% Skips other frames, except for `connection.close` (10.50) and `channel.close` (20.40).
await(Connection, {Class, Method} = Expected) ->
    <<Type, _Channel:16, Size:32>> = read(Connection, 7),
    case {Type, binary:part(read(Connection, Size + 1), 0, Size)} of
        {1, <<Class:16, Method:16, Arguments/binary>>} ->
            Arguments;
        {1, <<10:16, 50:16, Arguments/binary>>} ->
            send(Connection, frame(1, 0, <<10:16, 51:16>>)),
            closed(Arguments);
        {1, <<20:16, 40:16, Arguments/binary>>} ->
            closed(Arguments);
        _ ->
            await(Connection, Expected)
    end.


%% Access was checked in advance, so `precondition-failed` (406) and `not-allowed` (530) are about a
%% limit.
closed(<<Code:16, Length, Text:Length/binary,
         _/binary>>) when Code =:= 406; Code =:= 530 -> refuse(limits, Text);
closed(<<_Code:16, Length, Text:Length/binary, _/binary>>) -> refuse(null, Text).


read({Transport, Socket}, Length) ->
    case Transport:recv(Socket, Length, 10000) of
        {ok, Data} -> Data;
        {error, _} -> refuse(null, "the broker drops the connection")
    end.


refuse(Restriction, Reason) ->
    throw({refused, #{
                      restriction => Restriction,
                      reason => mqctl_text:from_bytes(iolist_to_binary(Reason), 255)
                     }}).
