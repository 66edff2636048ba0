%% Logs in to each host on the command line over AMQP 0-9-1. Errors never reveal the password. `helm
%% test` evaluates the body of `run`.
-module(test).

-export([run/0]).


-spec run() -> no_return().
run() ->
    [Port | Hosts] = init:get_plain_arguments(),
    {ok, _} = application:ensure_all_started(ssl),
    {Transport, Options} =
        case Port of "5672" -> {gen_tcp, []}; _ -> {ssl, [{verify, verify_none}]} end,
    {ok, User} = file:read_file("/mqctl/credentials/username"),
    {ok, Password} = file:read_file("/mqctl/credentials/password"),
    Plain = <<0, User/binary, 0, Password/binary>>,
    StartOk = <<10:16, 11:16, 0:32, 5, "PLAIN", (byte_size(Plain)):32, Plain/binary, 5, "en_US">>,

    LogIn = fun(Host) ->
                    Family = case inet:getaddr(Host, inet) of {ok, _} -> inet; _ -> inet6 end,
                    {ok, Socket} = Transport:connect(Host,
                                                     list_to_integer(Port),
                                                     [binary, Family, {active, false} | Options],
                                                     5000),
                    ok = Transport:send(Socket, <<"AMQP", 0, 0, 9, 1>>),
                    {ok, <<1, 0:16, Size:32>>} = Transport:recv(Socket, 7, 10000),
                    {ok, _Start} = Transport:recv(Socket, Size + 1, 10000),
                    ok = Transport:send(Socket,
                                        <<1, 0:16, (byte_size(StartOk)):32, StartOk/binary, 206>>),
                    case Transport:recv(Socket, 11, 10000) of
                        {ok, <<_:7/binary, 10:16, 30:16>>} -> logged_in;  %% connection.tune
                        _ -> login_refused
                    end
            end,

    %% A NetworkPolicy can take a few seconds to let a new pod through.
    Try = fun Try(Host, Left) ->
                  try
                      LogIn(Host)
                  catch
                      _:_ when Left > 0 -> timer:sleep(2000), Try(Host, Left - 1);
                      _:_ -> unreachable
                  end
          end,
    Results = [ {Host, Try(Host, 4)} || Host <- Hosts ],
    [ io:format("~s:~s ~s~n", [Host, Port, Result]) || {Host, Result} <- Results ],
    halt(length([ failed || {_, Result} <- Results, Result =/= logged_in ])).
