%% This broker's connections across all protocols, grouped by client address and user.
-module(mqctl_connections).

-export([describe/1, sessions/0, close/1, close_all/2, alive/1]).


%% `Events` come from `rabbit_event_consumer` and add connections and channels that have already
%% closed.
-spec describe([map()]) -> map().
describe(Events) ->
    Open = open(),
    Opened = [ {client_of(Event), pid(Pid)}
               || #{event := <<"connection.created">>, pid := Pid} = Event <- Events ],
    OpenByClient = mqctl_columns:group(Open),
    Refused = mqctl_columns:group([ {client_of(Event#{user => maps:get(name, Event, <<>>)}), make_ref()}
                                    || #{event := <<"user.authentication.failure">>} = Event <- Events ]),
    Ended = mqctl_columns:group(Opened -- Open),

    Channels = [ {Channel, proplists:get_value(connection, Facts)}
                 || {Channel, Facts} <- mqctl_metrics:all_facts(channel_created) ],
    NewChannels = [ {pid(Channel), pid(Connection)}
                    || #{
                         event := <<"channel.created">>, pid := Channel, connection := Connection
                        } <- Events ],
    #{
      clients => [ #{
                     client => #{address => address(Host), user => mqctl_clients:text(User)},
                     open => mqctl_channels:ids(Pids),
                     ended => mqctl_channels:ids(maps:get(Client, Ended, [])),
                     refused => length(maps:get(Client, Refused, [])),
                     about => about(Pids)
                    }
                   || {Host, User} = Client <- maps:keys(maps:merge(OpenByClient,
                                                                    maps:merge(Ended, Refused))),
                      Pids <- [maps:get(Client, OpenByClient, [])] ],
      channels => by_id(Channels),
      sessions => by_id(mqctl_errors:optional(sessions, fun() -> sessions() end, [])),
      endedChannels => by_id(NewChannels -- Channels)
     }.


%% Each AMQP 1.0 session with its connection. RabbitMQ 3 represents sessions as channels instead.
-spec sessions() -> [{pid(), pid()}].
sessions() ->
    Deadline = erlang:monotonic_time(millisecond) + 3000,
    [ {Session, Pid}
      || {Pid, Facts} <- mqctl_metrics:all_facts(connection_created),
         proplists:get_value(protocol, Facts) =:= {1, 0} andalso
         erlang:monotonic_time(millisecond) < Deadline,
         Session <- mqctl_errors:or_else(fun() -> mqctl_versions:sessions(Pid) end, []) ].


%% A killed connection's row lingers for up to two minutes.
open() ->
    [ {{proplists:get_value(peer_host, Facts), proplists:get_value(user, Facts)}, Pid}
      || {Pid, Facts} <- mqctl_metrics:all_facts(connection_created),
         node(Pid) =:= node() andalso is_process_alive(Pid) ].


%% Events encode every term as a string.
client_of(#{peer_host := <<"{", _/binary>> = Text} = Event) ->
    Numbers = lists:map(fun erlang:binary_to_integer/1, string:lexemes(Text, "{,}")),
    {list_to_tuple(Numbers), maps:get(user, Event, <<>>)};
client_of(Event) ->
    case maps:get(peer_host, Event, <<"unknown">>) of
        <<"unknown">> -> {unknown, maps:get(user, Event, <<>>)};
        Name -> {Name, maps:get(user, Event, <<>>)}
    end.


pid(Text) ->
    rabbit_misc:string_to_pid(binary_to_list(Text)).


%% Shovels and other plugins connect without an address. With reverse lookups, the address is a
%% name.
address(Host) when is_tuple(Host) -> list_to_binary(rabbit_misc:ntoa(Host));
address(Host) when is_atom(Host) -> <<>>;
address(Host) -> mqctl_clients:text(Host).


by_id(Pairs) ->
    {Channels, Connections} = lists:unzip(Pairs),
    maps:from_list(lists:zip(mqctl_channels:ids(Channels), mqctl_channels:ids(Connections))).


%% What the newest connection reports about itself.
about([]) ->
    #{};
about(Pids) ->
    Facts = mqctl_metrics:facts(connection_created, lists:last(Pids)),
    Properties = [ {Key, mqctl_clients:text(Value)}
                   || {client_properties, [_ | _] = Table} <- Facts,
                      {Key, _, Value} <- Table,
                      lists:member(Key, [<<"connection_name">>, <<"client_id">>, <<"product">>]),
                      is_binary(Value) ],
    maps:from_list(
      [{usesChannels, proplists:get_value(protocol, Facts) =:= {0, 9, 1}} | Properties]).


%% Closes the connections of these `clients`, waits until they're gone, and returns the count.
-spec close(map()) -> non_neg_integer().
close(#{<<"clients">> := Clients, <<"reason">> := Reason}) ->
    Pids =
        [ Pid
          || {{Host, User}, ClientPids} <- maps:to_list(mqctl_columns:group(open())),
             lists:member(#{<<"address">> => address(Host), <<"user">> => mqctl_clients:text(User)},
                          Clients),
             Pid <- ClientPids ],
    close_all(Pids, Reason),
    length(Pids).


%% Closes connections on any broker, and waits until they're gone.
-spec close_all([pid()], binary()) -> ok.
close_all(Pids, Reason) ->
    %% RabbitMQ closes each protocol differently.
    Tracked = lists:flatmap(fun rabbit_connection_tracking:list_on_node/1, brokers_of(Pids)),
    TrackedPids = mqctl_records:fields(tracked_connection, [pid], Tracked),
    Closers = [ spawn(rabbit_connection_tracking,
                      close_connections,
                      [[Connection], binary_to_list(Reason), 0])
                || {Connection, {Pid}} <- lists:zip(Tracked, TrackedPids),
                   lists:member(Pid, Pids) ],

    %% RabbitMQ would wait 30 seconds for a hung client to respond, and during an alarm it doesn't
    %% read responses at all. `terminate_connection` cuts that wait short. The exit signal is for
    %% other protocols, and causes a crash report.
    AreClosed = fun() -> [] = alive(Pids), ok end,
    mqctl_errors:tolerate(fun() -> mqctl_errors:retry(AreClosed, 8) end),
    [ Pid ! terminate_connection || Pid <- Pids ],
    mqctl_errors:tolerate(fun() -> mqctl_errors:retry(AreClosed, 20) end),
    [ exit(Pid, shutdown) || Pid <- Pids ++ Closers ],

    mqctl_errors:tolerate(fun() -> mqctl_errors:retry(AreClosed, 40) end) =:= ok orelse
    mqctl_errors:fail("some connections are still open"),
    ok.


-spec alive([pid()]) -> [pid()].
alive(Pids) ->
    [ Pid
      || Broker <- brokers_of(Pids),
         Local <- [[ Pid || Pid <- Pids, node(Pid) =:= Broker ]],
         Pid <- erpc:call(Broker, lists, filter, [fun erlang:is_process_alive/1, Local], 5000) ].


brokers_of(Pids) ->
    lists:usort(lists:map(fun erlang:node/1, Pids)).
