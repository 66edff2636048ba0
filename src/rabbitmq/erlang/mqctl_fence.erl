%% Keeps the brokers that were given up from reconnecting. If they were only cut off, their Raft
%% leaders would overwrite what the survivors have confirmed since.
-module(mqctl_fence).

-export([close/1, lift/1, fenced/0, answering/1]).


%% Applies the `fence` file on the `survivors`, and checks that it keeps out the `lost` brokers.
%% Skips a survivor whose Erlang VM isn't up, because that will read the file when it starts.
-spec close(map()) -> ok.
close(#{<<"fence">> := File, <<"survivors">> := Survivors, <<"lost">> := Lost}) ->
    [ close_on(Survivor, File, brokers(Lost))
      || Survivor <- brokers(Survivors), Survivor =:= node() orelse net_adm:ping(Survivor) =:= pong ],
    ok.


close_on(Survivor, File, Lost) ->
    Ask = fun(Module, Function, Arguments) ->
                  erpc:call(Survivor, Module, Function, Arguments, 20000)
          end,
    ok = Ask(file, eval, [File]),

    Own = Ask(erlang, get_cookie, []),
    Connected = Ask(erlang, nodes, [connected]),
    [ mqctl_errors:fail("`~s` can still connect to `~s`", [Broker, Survivor])
      || Broker <- Lost,
         lists:member(Broker, Connected) orelse Ask(auth, get_cookie, [Broker]) =:= Own ].


%% Lets brokers with the `lost` names connect to this one again. Erlang can't unset a cookie.
-spec lift(map()) -> ok.
lift(#{<<"lost">> := Lost}) ->
    [ erlang:set_cookie(Broker, erlang:get_cookie()) || Broker <- brokers(Lost) ],
    persistent_term:erase(mqctl_fenced),
    ok.


%% The brokers that can't connect to this one.
-spec fenced() -> [node()].
fenced() ->
    [ Broker
      || Broker <- persistent_term:get(mqctl_fenced, []),
         auth:get_cookie(Broker) =/= erlang:get_cookie() ].


%% The IP `addresses` that accept a connection on the port that brokers use for each other.
-spec answering(map()) -> [binary()].
answering(#{<<"addresses">> := Addresses}) ->
    Port = application:get_env(kernel, inet_dist_listen_min, 25672),
    Answers = fun(Address) ->
                      {ok, Parsed} = inet:parse_address(binary_to_list(Address)),
                      case gen_tcp:connect(Parsed, Port, [], 2000) of
                          {ok, Socket} -> gen_tcp:close(Socket) =:= ok;
                          {error, _} -> false
                      end
              end,
    lists:filter(Answers, Addresses).


brokers(Names) ->
    lists:map(fun erlang:binary_to_atom/1, Names).
