%% Data on a broker's volume that RabbitMQ ignores without a word.
-module(mqctl_unused).

-export([databases/0, databases/2, quorum_queues/0]).


%% A broker only reads the directory for its own node name, in the place that its chart chose.
-spec databases() -> [map()].
databases() ->
    Own = mqctl_paths:resolve(unicode:characters_to_binary(mqctl_versions:data_dir())),
    databases(Own, mount_points()).


-spec databases(binary(), [binary()]) -> [map()].
databases(Own, MountPoints) ->
    Parent = filename:dirname(Own),
    Volumes = [ Mount
                || Mount <- MountPoints,
                   Mount =/= <<"/">>,
                   lists:prefix(filename:split(Mount), filename:split(Parent)) ],
    Nearby = search([Parent], 1),
    OnVolume = [ Dir || Volumes =/= [], Dir <- search([lists:max(Volumes)], 4) ],

    [ #{
        path => mqctl_text:from_bytes(Dir),
        bytes => mqctl_files:dir_size(Dir),
        place => place(Dir, Parent)
       }
      || Dir <- lists:usort(Nearby ++ OnVolume), Dir =/= Own ].


mount_points() ->
    [ Mount
      || {ok, Table} <- [file:read_file("/proc/self/mounts")],
         {match, Rows} <- [re:run(Table,
                                  "^[^ ]+ ([^ ]+)",
                                  [global, multiline, {capture, [1], binary}])],
         [Mount] <- Rows ].


%% Every status call runs this, and the volume may hold anything, so each level has a limit.
search(_Dirs, 0) ->
    [];
search(Dirs, Depth) ->
    Children = lists:append([ subdirectories(Dir) || Dir <- lists:sublist(Dirs, 20) ]),
    Databases = [ Dir || Dir <- Children, filelib:is_dir(mqctl_data_dir:stores(Dir)) ],
    Databases ++ search(Children -- Databases, Depth - 1).


%% Skips links, the snapshots that some storage exposes in a hidden directory, and the copies that
%% RabbitMQ and mqctl keep on purpose.
subdirectories(Dir) ->
    [ Path
      || {ok, Names} <- [file:list_dir_all(Dir)],
         Name <- lists:sublist(lists:sort(Names), 200),
         Path <- [filename:join(Dir, Name)],
         re:run(filename:basename(Path), "^[.]|^mqctl-|-upgrade-backup$|-plugins-expand$") =:=
         nomatch,
         {ok, Info} <- [file:read_link_info(Path, [raw])],
         element(3, Info) =:= directory ].


%% Charts keep the database either at the top of the volume or in `mnesia`.
place(Dir, OwnParent) ->
    Parent = filename:dirname(Dir),
    IsInMnesia = fun(Inner, Outer) -> Inner =:= filename:join(Outer, "mnesia") end,
    IsOtherLayout = IsInMnesia(Parent, OwnParent) orelse IsInMnesia(OwnParent, Parent),
    case binary:match(filename:basename(Dir), <<"@">>) of
        {_, _} when Parent =:= OwnParent -> beside;
        {_, _} when IsOtherLayout -> otherLayout;
        _ -> elsewhere
    end.


%% The directories of quorum queue members that no queue refers to.
-spec quorum_queues() -> [map()].
quorum_queues() ->
    case unclaimed_members() of
        [] ->
            [];
        Suspects ->
            %% A client may be declaring or deleting the queue right now.
            timer:sleep(1000),
            Dirs = lists:sublist(ordsets:intersection(Suspects, unclaimed_members()), 100),
            lists:append([ describe_member(Dir) || Dir <- Dirs ])
    end.


unclaimed_members() ->
    Dirs = mqctl_raft_members:dirs(node()),
    ByName = maps:from_list(lists:zip(lists:map(fun filename:basename/1, Dirs), Dirs)),

    Pids = lists:map(fun amqqueue:get_pid/1, mqctl_versions:durable_queues(rabbit_quorum_queue)),
    Ids = mqctl_versions:member_ids(mqctl_columns:match(Pids, {{'$1', '_'}, [], ['$1']})),
    Claimed = lists:map(fun erlang:binary_to_list/1, lists:filter(fun erlang:is_binary/1, Ids)),
    [ Dir
      || Dir <- lists:sort(maps:values(maps:without(Claimed, ByName))),
         not filelib:is_file(filename:join(Dir, "mqctl-ignored")) ].


describe_member(Dir) ->
    [ #{
        queue => hd(mqctl_text:resource_names([Resource])),
        path => mqctl_text:from_bytes(unicode:characters_to_binary(Dir)),
        bytes => mqctl_files:dir_size(Dir),
        members => Members,
        created => Created
       }
      || Member <- mqctl_raft_members:describe(Dir),
         #{queue := Resource, members := Members, created := Created} <- [Member] ].
