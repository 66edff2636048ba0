%% Repairs one kind of damaged file in the data directory of a broker that can't start. Runs as an
%% escript in a helper pod.
%%
%% It only touches files where it detects the damage itself, so it's safe to run again. The
%% originals are kept in `mqctl-copy-of-damaged-files`, next to the data directory. `check` has to
%% pass first, and fails if the files may be in a format that it doesn't know.
-module(repair_file).

-export([main/1, is_known/2]).


-spec main([string()]) -> ok.
main(["check", Kind, Dir]) ->
    filelib:is_dir(Dir) orelse error({no_data_dir, Dir}),
    is_known(Kind, Dir) orelse refuse(),
    ok;
main([Kind, Dir]) ->
    repair(Kind, Dir),
    ok.


%% Kubernetes puts the contents of this file in the pod's status, where mqctl reads it.
refuse() ->
    Reason = "mqctl doesn't know the format of these files, and left them as they are. If a newer "
             "RabbitMQ wrote them, go back to that version. Otherwise, see "
             "`mqctl explain DAMAGED-DATA`",
    io:format("~s~n", [Reason]),
    file:write_file("/dev/termination-log", Reason),
    halt(1).


%% The other repairs ask Erlang whether a file is readable, or only apply to RabbitMQ 3.
-spec is_known(string(), file:filename()) -> boolean().
is_known(Kind, Dir) when Kind =:= "queue-log"; Kind =:= "metadata-log" ->
    have_known_headers(files("{quorum,coordination}/*/*.wal", Dir), <<"RAWA">>, <<1>>);
is_known("segment", Dir) ->
    Segments = files("{quorum,coordination}/*/*/*.segment", Dir),
    have_known_headers(Segments, <<"RASG">>, <<2:16>>);
is_known("hints", Dir) ->
    lists:all(fun(File) -> is_table(File) orelse has_known_members(filename:dirname(File)) end,
              files("{quorum,coordination}/*/names.dets", Dir));
is_known("metadata-config", Dir) ->
    files("coordination/*/*/config", Dir) =/= [];
is_known(_Kind, _Dir) ->
    true.


%% A higher version number means a newer format. So may another signature of four capital letters,
%% unless a file next to it has the known one. Anything else is damage, which can hit all files.
have_known_headers(Files, Magic, NewestVersion) ->
    Size = byte_size(Magic) + byte_size(NewestVersion),
    Headers = [ split_binary(Header, byte_size(Magic))
                || File <- Files, Header <- [first_bytes(File, Size)], byte_size(Header) =:= Size ],

    Versions = [ Version || {Signature, Version} <- Headers, Signature =:= Magic ],
    HasSignature = fun({Start, _}) -> re:run(Start, "^[A-Z]{4}") =/= nomatch end,
    case Versions of
        [] -> not lists:any(HasSignature, Headers);
        _ -> lists:max(Versions) =< NewestVersion
    end.


%% Ra deletes the directories of the members that its table doesn't list. Configs that were all
%% wiped out are damage in any format.
has_known_members(Base) ->
    Dirs = lists:filter(fun filelib:is_dir/1, files("*", Base)),
    IsWiped = fun(Config) -> lists:member(first_bytes(Config, 4), [<<>>, <<0:32>>]) end,
    Configs = files("*/config", Base),
    Dirs =:= [] orelse members(Base) =/= [] orelse
    (Configs =/= [] andalso lists:all(IsWiped, Configs)).


repair("queue-log", Dir) ->
    cut_logs(files("quorum/*/*.wal", Dir), Dir);
repair("metadata-log", Dir) ->
    cut_logs(files("coordination/*/*.wal", Dir), Dir);
repair("segment", Dir) ->
    [ set_aside(File, Dir)
      || File <- files("{quorum,coordination}/*/*/*.segment", Dir),
         first_bytes(File, 4) =/= <<"RASG">> ];
repair("queue-index", Dir) ->
    %% A queue's journal refers to its segments, so all of its files have to move together.
    Damaged = [ File
                || File <- files("msg_stores/vhosts/*/queues/*/*.idx", Dir),
                   not is_queue_index(File) ],
    [ set_aside(Queue, Dir) || Queue <- lists:usort(lists:map(fun filename:dirname/1, Damaged)) ];
repair("metadata-config", Dir) ->
    [ write_metadata_config(Names, Dir) || Names <- files("coordination/*/names.dets", Dir) ];
repair("hints", Dir) ->
    Tables = files("{quorum,coordination}/*/meta.dets", Dir) ++
        files("msg_stores/vhosts/*/recovery.dets", Dir),
    [ set_aside(File, Dir) || File <- Tables, not is_table(File) ],
    [ rebuild_names(File, Dir)
      || File <- files("{quorum,coordination}/*/names.dets", Dir), not is_table(File) ];
repair("member-list", Dir) ->
    %% RabbitMQ regenerates both lists from the Mnesia schema, but only if both are missing.
    Lists = files("{cluster_nodes.config,nodes_running_at_shutdown}", Dir),
    IsIntact = length([ File || File <- Lists, has_one_term(File) ]) =:= 2,
    [ set_aside(File, Dir) || File <- Lists, not IsIntact ];
repair("feature-flags", Dir) ->
    File = Dir ++ "-feature_flags",
    has_one_term(File) orelse replace(File, io_lib:format("~p.~n", [certain_flags(Dir)]), Dir).


%% Any logs after a damaged one are set aside, because replaying them would leave a gap in each
%% queue.
cut_logs([], _Dir) ->
    ok;
cut_logs([File | Later], Dir) ->
    case intact_bytes(File) of
        all ->
            cut_logs(Later, Dir);
        Bytes ->
            [ set_aside(Next, Dir) || Next <- Later ],
            cut(File, Bytes, Dir)
    end.


cut(File, 0, Dir) ->
    set_aside(File, Dir);
cut(File, Bytes, Dir) ->
    {ok, _} = file:copy(File, copy_of(File, Dir)),
    {ok, Log} = file:open(File, [read, write, raw]),
    {ok, Bytes} = file:position(Log, Bytes),
    ok = file:truncate(Log),
    ok = file:sync(Log).


%% The length of a write-ahead log up to its first damaged record, or `all`. A log may be larger
%% than the pod's memory.
%% Source: rabbitmq/ra, `ra_log_wal`.
intact_bytes(File) ->
    {ok, Log} = file:open(File, [read, raw, binary]),
    case file:read(Log, 5) of
        eof -> all;
        {ok, <<"RAWA", 1>>} -> check_records(Log, 5, filelib:file_size(File));
        {ok, _} -> 0
    end.


check_records(Log, Offset, FileBytes) ->
    case read_record(Log, Offset, FileBytes) of
        {intact, Next} -> check_records(Log, Next, FileBytes);
        damaged -> Offset;
        %% RabbitMQ itself ignores an incomplete last record.
        incomplete -> all
    end.


%% A writer's first record starts with its name, and later ones with a short reference.
read_record(Log, Offset, FileBytes) ->
    case file:pread(Log, Offset, 5) of
        {ok, <<_:1, 0:1, _:22, NameBytes:16>>} ->
            read_entry(Log, Offset + 5 + NameBytes, FileBytes);
        {ok, <<_:1, 1:1, _:38>>} -> read_entry(Log, Offset + 3, FileBytes);
        _ -> incomplete
    end.


read_entry(Log, Offset, FileBytes) ->
    case file:pread(Log, Offset, 8) of
        {ok, <<Checksum:32, DataBytes:32>>} when DataBytes > 0,
                                                 Offset + 24 +
                                                 DataBytes =< FileBytes ->
            {ok, IndexTermAndData} = file:pread(Log, Offset + 8, 16 + DataBytes),
            case Checksum =:= 0 orelse Checksum =:= erlang:adler32(IndexTermAndData) of
                true -> {intact, Offset + 24 + DataBytes};
                false -> damaged
            end;
        _ ->
            incomplete
    end.


%% Each message is published, and may then be delivered and acknowledged. Source: RabbitMQ 3,
%% `rabbit_queue_index`.
is_queue_index(File) ->
    {ok, Records} = file:read_file(File),
    has_valid_records(Records, #{}).


has_valid_records(<<1:1, _Persistent:1, Number:14, _:28/binary, Bytes:32, _:Bytes/binary,
                    Rest/binary>>,
                  StepsLeft) ->
    has_valid_records(Rest, StepsLeft#{Number => 2});
has_valid_records(<<1:1, _:15, Incomplete/binary>>, StepsLeft) ->
    has_valid_records(Incomplete, StepsLeft);
has_valid_records(<<1:2, Number:14, Rest/binary>>, StepsLeft) when map_get(Number, StepsLeft) > 0 ->
    has_valid_records(Rest, StepsLeft#{Number := map_get(Number, StepsLeft) - 1});
has_valid_records(Rest, _StepsLeft) ->
    Rest =:= <<>>.


%% The members and all metadata live in the store's log, not in this file. Source: rabbitmq/khepri,
%% `khepri_cluster`.
write_metadata_config(Names, Dir) ->
    {ok, Table} = dets:open_file(names, [{file, Names}]),
    [{_, Id}] = dets:lookup(Table, rabbitmq_metadata),
    ok = dets:close(Table),

    Member = {rabbitmq_metadata, list_to_atom(filename:basename(filename:dirname(Names)))},
    Config = #{
               id => Member,
               uid => Id,
               cluster_name => rabbitmq_metadata,
               friendly_name => "RabbitMQ metadata store",
               initial_members => [],
               log_init_args => #{uid => Id},
               machine =>
                   {module, khepri_machine, #{store_id => rabbitmq_metadata, member => Member}}
              },
    File = filename:join([filename:dirname(Names), binary_to_list(Id), "config"]),
    has_one_term(File) orelse replace(File, io_lib:format("~p.~n", [Config]), Dir).


%% A broker that ran this image must have had every flag the image requires. It picks up the rest
%% from its peers at startup.
certain_flags(Dir) ->
    Modules = string:lexemes(os:cmd("find / -xdev -name 'rabbit*_ff.beam' 2>/dev/null"), "\n"),
    Modules =/= [] orelse error(no_feature_flags_in_image),

    Required =
        [ Name
          || Module <- Modules,
             {ok, {_, [{attributes, Attributes}]}} <- [beam_lib:chunks(Module, [attributes])],
             {rabbit_feature_flag, Flags} <- Attributes,
             {Name, #{stability := required}} <- Flags ],
    UsesMnesia = filelib:is_file(filename:join(Dir, "schema.DAT")),
    lists:usort(Required ++ [ khepri_db || not UsesMnesia ]).


files(Pattern, Dir) ->
    [ filename:join(Dir, File) || File <- filelib:wildcard(Pattern, Dir) ].


first_bytes(File, Count) ->
    {ok, Device} = file:open(File, [read, binary]),
    Read = file:read(Device, Count),
    ok = file:close(Device),
    case Read of
        {ok, Bytes} -> Bytes;
        eof -> <<>>
    end.


%% The table maps each Raft member to its directory. If two share a name, the newer one wins.
%% Source: rabbitmq/ra, `ra_directory`.
rebuild_names(File, Dir) ->
    New = filename:join(filename:dirname(Dir), "mqctl-repaired-names"),
    file:delete(New),

    {ok, Table} = dets:open_file(names, [{file, New}]),
    [ ok = dets:insert(Table, Member) || Member <- members(filename:dirname(File)) ],
    ok = dets:close(Table),

    {ok, _} = file:copy(File, copy_of(File, Dir)),
    ok = file:rename(New, File).


%% The name and the ID that each member's config records, oldest first.
members(Base) ->
    Configs =
        lists:sort([ {filelib:last_modified(Config), Config}
                     || Config <- files("*/config", Base) ]),
    [ {Name, Id}
      || {_, Config} <- Configs, {ok, [#{id := {Name, _}, uid := Id}]} <- [file:consult(Config)] ].


is_table(File) ->
    dets:is_dets_file(File) =:= true andalso can_open(File).


%% RabbitMQ can repair a table on its own if it just wasn't closed cleanly.
can_open(File) ->
    case dets:open_file(File, [{access, read}]) of
        {ok, Table} -> dets:close(Table) =:= ok;
        {error, {not_closed, _}} -> true;
        {error, _} -> false
    end.


has_one_term(File) ->
    case file:consult(File) of
        {ok, [_]} -> true;
        _ -> false
    end.


set_aside(File, Dir) ->
    ok = file:rename(File, copy_of(File, Dir)).


%% Replaces the file atomically.
replace(File, Content, Dir) ->
    {ok, _} = file:copy(File, copy_of(File, Dir)),
    New = filename:join(filename:dirname(Dir), "mqctl-repaired-file"),
    ok = file:write_file(New, Content, [sync]),
    ok = file:rename(New, File).


copy_of(File, Dir) ->
    Base = filename:dirname(Dir),
    Time = integer_to_list(erlang:system_time(second)),
    Copy = filename:join(
             [Base, "mqctl-copy-of-damaged-files", Time, string:prefix(File, Base ++ "/")]),
    ok = filelib:ensure_dir(Copy),
    Copy.
