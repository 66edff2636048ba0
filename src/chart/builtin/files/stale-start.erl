%% Holds a Mnesia broker back if starting it could make the cluster load stale metadata.
%%
%% A broker that saw all others stop loads its own copy. If there is none, the brokers wait until
%% all of them are up, and then load the copy of the one with the lowest name, however old it is. So
%% it's enough for one broker that knows of later changes to stay away until a peer is serving.
%% Nothing here forces a boot or times out, because only `mqctl recover` can compare the volumes.
%% Source: Erlang/OTP, `mnesia_controller`; seen with RabbitMQ 3.10 and 4.0.
%%
%% start-broker.sh has escript interpret this file, so `fun name/1` isn't available.
-module('stale-start').

-export([main/1, standing/2, may_start/3, is_safe_peer/3]).

-define(LOGS,              ["DECISION_TAB.LOG", "PREVIOUS.LOG", "LATEST.LOG"]).
-define(CALL_MILLISECONDS, 5000).

%% A `gap` is a part of the log that can't be read.
-type event() :: {down | up, node()} | change | gap.

%% What a broker's files say. `running` lists the brokers that it last saw fully booted, and
%% `events` comes from Mnesia's log, oldest first.
-type history() :: #{members := [node()], running := [node()], events := [event()]}.

%% `last` if the broker saw all others stop, `ahead` if it may have changes that the lowest name
%% lacks, and otherwise `level`.
-type standing() :: last | ahead | level.


-spec main([string()]) -> ok.
main([Dir, Name, Gate]) ->
    Broker = list_to_atom(Name),
    History = read_history(Dir, Broker),
    #{members := Members} = History,
    Standing = standing(Broker, History),

    case may_start(Broker =:= lists:min(Members), first_standing(Dir, Standing), Standing) of
        true ->
            ok;
        false ->
            %% mqctl recognizes both messages.
            io:format(
              "start-gate: waiting for a peer to serve clients, so that stale metadata can't win; "
              "if none does, run `mqctl recover`~n"),
            start_distribution(Name),
            io:format("start-gate: starting, because ~ts~n", [wait(Dir, Gate, Broker, History)])
    end.


-spec standing(node(), history()) -> standing().
standing(Broker, #{members := Members, running := Running, events := Events}) ->
    Lowest = lists:min(Members),
    Stopped = stopped(Events),

    %% Brokers that crash together may still see each other go. That's harmless if nothing changed.
    SinceItLeft = lists:dropwhile(fun(Event) -> Event =/= {down, Lowest} andalso Event =/= gap end,
                                  Events),
    HasMissedChanges = lists:member(change, SinceItLeft) orelse lists:member(gap, SinceItLeft),

    %% Mnesia logs a peer's return before the peer has copied anything. A broker that is missing
    %% from its own list got that list from a waiting peer, so it proves nothing.
    HasCaughtUp = not lists:member(Lowest, Stopped) andalso [Broker, Lowest] -- Running =:= [],

    case Members -- [Broker | Stopped] of
        [] -> last;
        _ when Broker =/= Lowest, HasMissedChanges, not HasCaughtUp -> ahead;
        _ -> level
    end.


%% A start that doesn't complete rewrites the files, so the first standing since the last boot is
%% the true one. Mnesia goes by the current one, though.
-spec may_start(IsLowest :: boolean(), First :: standing(), Current :: standing()) -> boolean().
may_start(_, ahead, _) -> false;
%% It has only watched other waiting brokers give up, but would load its own copy.
may_start(_, level, Current) -> Current =/= last;
%% Once it has met a peer, it no longer loads its own copy unless it has the lowest name.
may_start(IsLowest, last, Current) -> Current =:= last orelse IsLowest.


%% Whether a held broker can copy from a peer in this state. If each saw the other stop, they ran on
%% different sides of a partition, and only a majority is sure to be current.
-spec is_safe_peer(node(), history(), {node(), term()}) -> boolean().
is_safe_peer(Broker, #{members := Members, events := Events}, {Peer, State}) ->
    SawItStop = lists:member(Peer, stopped(Events)),
    case State of
        {serving, Running, _} when 2 * length(Running) > length(Members) -> true;
        {serving, _, Stopped} when is_list(Stopped) ->
            not (SawItStop andalso lists:member(Broker, Stopped));
        %% Under `pause_minority`, the last broker only resumes once enough of the others are up.
        {paused, Stopped} -> not SawItStop andalso Members -- [Peer | Stopped] =:= [];
        _ -> false
    end.


%% The peers that went down and didn't come back.
stopped(Events) ->
    Latest = maps:from_list([ {Peer, Direction} || {Direction, Peer} <- Events ]),
    [ Peer || {Peer, down} <- maps:to_list(Latest) ].


%% Returns the reason why the broker may start.
wait(Dir, Gate, Broker, #{members := Members} = History) ->
    IsForced = file:read_file(Gate) =:= {ok, <<"open\n">>} orelse
        filelib:is_file(filename:join(Dir, "force_load")),
    IsSafe = fun(Peer) -> is_safe_peer(Broker, History, {Peer, state_of(Peer)}) end,

    case IsForced orelse lists:search(IsSafe, Members -- [Broker]) of
        true ->
            "it was told to";
        {value, Peer} ->
            [atom_to_list(Peer), " has the current metadata"];
        false ->
            timer:sleep(500),
            wait(Dir, Gate, Broker, History)
    end.


%% An open port would prove nothing, because a mesh's proxy accepts every connection.
state_of(Peer) ->
    case call(Peer, rabbit, is_running, []) of
        true ->
            {serving, call(Peer, rabbit_nodes, all_running, []),
                      call(Peer, mnesia_recover, get_mnesia_downs, [])};
        false ->
            IsPaused = is_pid(call(Peer, erlang, whereis, [rabbit_outside_app_process])),
            case IsPaused andalso call(Peer, application, get_env, [mnesia, dir]) of
                {ok, Dir} -> {paused, stopped(read_events(copy_logs(Peer, Dir)))};
                _ -> state_while_booting(Peer)
            end;
        _ ->
            unreachable
    end.


%% After an interrupted move to Khepri, a peer needs our vote before RabbitMQ even starts Mnesia. It
%% has passed its own gate, so start Mnesia for it, and see whether it loads its tables.
state_while_booting(Peer) ->
    IsClustered = case call(Peer, rabbit_khepri, locally_known_members, []) of
                      [_, _ | _] -> call(Peer, rabbit_khepri, get_feature_state, []) =:= disabled;
                      _ -> false
                  end,
    Tables = IsClustered andalso call(Peer, mnesia, start, []) =:= ok andalso
        call(Peer, mnesia, system_info, [tables]),

    HasSchema = is_list(Tables) andalso lists:member(rabbit_vhost, Tables),
    case HasSchema andalso call(Peer, mnesia, wait_for_tables, [Tables, 0]) of
        ok -> {serving, [Peer], call(Peer, mnesia_recover, get_mnesia_downs, [])};
        _ -> booting
    end.


%% Mnesia isn't running on a paused broker, so only its files can tell. Returns the local directory.
copy_logs(Peer, Dir) ->
    Local = "/tmp/gate-peer",
    file:del_dir_r(Local),
    ok = file:make_dir(Local),

    [ ok = file:write_file(filename:join(Local, Log), Bytes)
      || Log <- ?LOGS, {ok, Bytes} <- [call(Peer, file, read_file, [filename:join(Dir, Log)])] ],
    Local.


start_distribution(Name) ->
    [_, Host] = string:split(Name, "@"),
    {ok, _} = net_kernel:start([list_to_atom("start-gate@" ++ Host), longnames]),

    %% As in RabbitMQ, the variable overrides the cookie file.
    Cookie = os:getenv("RABBITMQ_ERLANG_COOKIE", ""),
    Cookie =:= "" orelse erlang:set_cookie(node(), list_to_atom(Cookie)).


call(Peer, Module, Function, Arguments) ->
    rpc:call(Peer, Module, Function, Arguments, ?CALL_MILLISECONDS).


%% RabbitMQ increments `rabbit_serial` on each boot, once it has loaded its tables.
first_standing(Dir, Current) ->
    Boot = file:read_file(filename:join(Dir, "rabbit_serial")),
    File = filename:join(Dir, "mqctl-standing"),

    case file:consult(File) of
        {ok, [{Boot, First}]} ->
            First;
        _ ->
            %% A full volume is for the broker to report.
            file:write_file(File, io_lib:format("~w.~n", [{Boot, Current}]), [sync]),
            Current
    end.


read_history(Dir, Broker) ->
    Members = case file:consult(filename:join(Dir, "cluster_nodes.config")) of
                  {ok, [{All, _OnDisk}]} when is_list(All) -> All;
                  _ -> configured_brokers()
              end,
    Running = case file:consult(filename:join(Dir, "nodes_running_at_shutdown")) of
                  {ok, [Brokers]} when is_list(Brokers) -> Brokers;
                  _ -> []
              end,
    #{members => lists:usort([Broker | Members]), running => Running, events => read_events(Dir)}.


configured_brokers() ->
    {ok, Lines} = file:read_file("/mqctl/scripts/brokers"),
    [ binary_to_atom(Line) || Line <- string:lexemes(Lines, "\n") ].


read_events(Dir) ->
    lists:append([ read_log(Dir, Log) || Log <- ?LOGS ]).


read_log(Dir, Log) ->
    case disk_log:open([{name, Log}, {file, filename:join(Dir, Log)}, {mode, read_only}]) of
        {ok, Log} ->
            Events = read_chunks(Log, start),
            disk_log:close(Log),
            Events;
        %% This one only exists while Mnesia is compacting its log.
        {error, {file_error, _, enoent}} when Log =:= "PREVIOUS.LOG" ->
            [];
        _ ->
            [gap]
    end.


read_chunks(Log, From) ->
    case disk_log:chunk(Log, From) of
        eof -> [];
        {error, _} -> [gap];
        {Next, Entries} -> events_in(Entries) ++ read_chunks(Log, Next);
        {Next, Entries, _BadBytes} -> events_in(Entries) ++ [gap | read_chunks(Log, Next)]
    end.


events_in(Entries) ->
    [ Event || Entry <- Entries, Event <- events_of(Entry) ].


events_of({mnesia_down, Peer, _Day, _Time}) -> [{down, Peer}];
events_of({mnesia_up, Peer, _Day, _Time}) -> [{up, Peer}];
%% Compaction keeps the peers that are down, but not what has changed since.
events_of({decision_list, Entries}) -> events_in(Entries) ++ [change];
%% Only changes to durable tables are logged.
events_of(Entry) when element(1, Entry) =:= commit -> [change];
events_of(_Other) -> [].
