%% What a broker knows about its members of Raft clusters: their roles, names and directories.
%% Source: rabbitmq/ra, from 1.1 to 3.2.
-module(mqctl_raft_members).

-export([roles/2, dirs/1, describe/1, registered/1, unregister/2, log_bytes/1]).


%% The role of each of these members that runs on the broker.
-spec roles(node(), [atom()]) -> #{atom() => leader | follower | joining}.
roles(_Broker, []) ->
    #{};
roles(Broker, Names) ->
    Pids = ask(Broker, lists, map, [fun erlang:whereis/1, Names]),
    Running = mqctl_columns:filter(Names, Pids, '$1', [{is_pid, '$1'}]),
    States = mqctl_versions:since({3, 13},
                                  Broker,
                                  fun() -> states(Broker, Running) end,
                                  fun() -> states_in_table(Broker, Running) end),

    IsJoining = {'orelse', {'=:=', '$2', promotable}, {'=:=', '$2', non_voter}},
    HasStarted = [{'=/=', '$2', noproc}, {'=/=', '$2', unknown}],
    Clauses = [{{'$1', leader, '_'}, [], [{{'$1', leader}}]},
               {{'$1', '_', '$2'}, [IsJoining], [{{'$1', joining}}]},
               {{'$1', '$2', '_'}, HasStarted, [{{'$1', follower}}]}],
    maps:from_list(ets:match_spec_run(States, ets:match_spec_compile(Clauses))).


states(Broker, Names) ->
    Servers = lists:zip(Names, lists:duplicate(length(Names), Broker)),
    Metrics = ask(Broker, lists, map, [fun ra:key_metrics/1, Servers]),
    Pairs =
        mqctl_columns:match(Metrics, {#{state => '$1', membership => '$2'}, [], [{{'$1', '$2'}}]}),
    {States, Memberships} = lists:unzip(Pairs),
    lists:zip3(Names, States, Memberships).


%% Every member of these older versions has a vote.
states_in_table(Broker, Names) ->
    Rows = maps:to_list(maps:with(Names, maps:from_list(ask(Broker, ets, tab2list, [ra_state])))),
    mqctl_columns:match(Rows, {{'$1', '$2'}, [], [{{'$1', '$2', voter}}]}).


%% The directories of the broker's quorum queue members, whether or not a queue refers to them. Each
%% is named after its member's ID, which is never reused.
-spec dirs(node()) -> [string()].
dirs(Broker) ->
    Base = mqctl_versions:quorum_dir(Broker),
    Configurations = erpc:call(Broker, filelib, wildcard, ["*/config", Base], 30000),

    %% A member that is being created or deleted can't account for all of them.
    Configurations =:= [] andalso has_running_member(Broker) andalso
    ask(Broker, filelib, wildcard, ["*/config", Base]) =:= [] andalso unknown(),
    [ filename:join(Base, filename:dirname(File)) || File <- Configurations ].


has_running_member(Broker) ->
    Pids = lists:map(fun amqqueue:get_pid/1, mqctl_versions:durable_queues(rabbit_quorum_queue)),
    map_size(roles(Broker, mqctl_columns:match(Pids, {{'$1', '_'}, [], ['$1']}))) > 0.


%% What a member's directory says about its queue. Empty if that can't be read.
-spec describe(string()) -> [#{queue := tuple(), members := pos_integer(), created := integer()}].
describe(Dir) ->
    case file:consult(filename:join(Dir, "config")) of
        {ok, [#{
                machine := {module, _, #{queue_resource := Queue} = Machine},
                initial_members := Members
               }]} ->
            Created = maps:get(created, Machine, 0),
            [#{queue => Queue, members => length(Members), created => Created}];
        {ok, [_OtherShape]} -> unknown();
        _ -> []
    end.


%% The name and the ID of each member that the broker remembers, even if it has never started.
-spec registered(node()) -> [{atom(), binary()}].
registered(Broker) ->
    Rows = ask(Broker, dets, match_object, [registry(), '_']),
    Members = [ Row || {Name, Id} = Row <- Rows, is_atom(Name), is_binary(Id) ],
    Members =:= Rows orelse unknown(),
    Members.


%% In RabbitMQ 3.10, `ra_directory:unregister_name` ignores a member that hasn't started.
-spec unregister(node(), atom()) -> term().
unregister(Broker, Name) ->
    ask(Broker, dets, delete, [registry(), Name]).


registry() ->
    case ra_system:fetch(quorum_queues) of
        #{names := #{directory_rev := Registry}} -> Registry;
        _ -> unknown()
    end.


%% The size of the write-ahead log in this directory. There is always at least one file, except for
%% a moment while the log rolls over.
-spec log_bytes(file:filename()) -> non_neg_integer().
log_bytes(Dir) ->
    Files = filelib:wildcard("*.wal", Dir),
    Files =:= [] andalso is_pid(whereis(ra_log_wal)) andalso
    filelib:wildcard("*.wal", Dir) =:= [] andalso unknown(),
    lists:sum([ filelib:file_size(filename:join(Dir, File)) || File <- Files ]).


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 3000).


unknown() ->
    mqctl_errors:unknown_layout("the quorum queues' files", []).
