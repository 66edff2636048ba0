%% Repairs one kind of damaged file in the data folder of a broker that cannot start. Runs as an escript in a helper pod.
%%
%% It changes only files in which it finds the damage itself, so a repeated call changes nothing. Each original stays in the
%% folder `mqctl-copy-of-damaged-files` beside the data folder.
-module(repair_file).

-export([main/1]).


-spec main([string()]) -> ok.
main([Kind, Folder]) ->
    filelib:is_dir(Folder) orelse error({no_data_folder, Folder}),
    repair(Kind, Folder),
    ok.


repair("queue-log", Folder) ->
    cut_logs(files("quorum/*/*.wal", Folder), Folder);
repair("metadata-log", Folder) ->
    cut_logs(files("coordination/*/*.wal", Folder), Folder);
repair("segment", Folder) ->
    [ set_aside(File, Folder) || File <- files("{quorum,coordination}/*/*/*.segment", Folder), first_bytes(File) =/= <<"RASG">> ];
repair("queue-index", Folder) ->
    %% The journal of a queue refers to its segments, so all its files go together.
    Damaged = [ File || File <- files("msg_stores/vhosts/*/queues/*/*.idx", Folder), not is_queue_index(File) ],
    [ set_aside(Queue, Folder) || Queue <- lists:usort(lists:map(fun filename:dirname/1, Damaged)) ];
repair("metadata-config", Folder) ->
    [ write_metadata_config(Names, Folder) || Names <- files("coordination/*/names.dets", Folder) ];
repair("hints", Folder) ->
    Tables = files("{quorum,coordination}/*/meta.dets", Folder) ++ files("msg_stores/vhosts/*/recovery.dets", Folder),
    [ set_aside(File, Folder) || File <- Tables, not is_table(File) ],
    [ rebuild_names(File, Folder) || File <- files("{quorum,coordination}/*/names.dets", Folder), not is_table(File) ];
repair("member-list", Folder) ->
    %% RabbitMQ writes both lists again from Mnesia's schema, but only if both are missing.
    Lists = files("{cluster_nodes.config,nodes_running_at_shutdown}", Folder),
    IsIntact = length([ File || File <- Lists, has_one_term(File) ]) =:= 2,
    [ set_aside(File, Folder) || File <- Lists, not IsIntact ];
repair("feature-flags", Folder) ->
    File = Folder ++ "-feature_flags",
    has_one_term(File) orelse replace(File, io_lib:format("~p.~n", [certain_flags(Folder)]), Folder).


%% The logs after a damaged one would leave a gap in each queue.
cut_logs([], _Folder) ->
    ok;
cut_logs([File | Later], Folder) ->
    case intact_bytes(File) of
        all ->
            cut_logs(Later, Folder);
        Bytes ->
            [ set_aside(Next, Folder) || Next <- Later ],
            cut(File, Bytes, Folder)
    end.


cut(File, 0, Folder) ->
    set_aside(File, Folder);
cut(File, Bytes, Folder) ->
    {ok, _} = file:copy(File, copy_of(File, Folder)),
    {ok, Log} = file:open(File, [read, write, raw]),
    {ok, Bytes} = file:position(Log, Bytes),
    ok = file:truncate(Log),
    ok = file:sync(Log).


%% The length of a write-ahead log up to its first damaged record, or `all`. A log may be larger than the pod's memory.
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


%% The first record of each writer begins with its name, the others with a short reference.
read_record(Log, Offset, FileBytes) ->
    case file:pread(Log, Offset, 5) of
        {ok, <<_:1, 0:1, _:22, NameBytes:16>>} -> read_entry(Log, Offset + 5 + NameBytes, FileBytes);
        {ok, <<_:1, 1:1, _:38>>} -> read_entry(Log, Offset + 3, FileBytes);
        _ -> incomplete
    end.


read_entry(Log, Offset, FileBytes) ->
    case file:pread(Log, Offset, 8) of
        {ok, <<Checksum:32, DataBytes:32>>} when DataBytes > 0, Offset + 24 + DataBytes =< FileBytes ->
            {ok, IndexTermAndData} = file:pread(Log, Offset + 8, 16 + DataBytes),
            case Checksum =:= 0 orelse Checksum =:= erlang:adler32(IndexTermAndData) of
                true -> {intact, Offset + 24 + DataBytes};
                false -> damaged
            end;
        _ ->
            incomplete
    end.


%% Each message is published, and may then be delivered and acknowledged. Source: RabbitMQ 3, `rabbit_queue_index`.
is_queue_index(File) ->
    {ok, Records} = file:read_file(File),
    has_valid_records(Records, #{}).


has_valid_records(<<1:1, _Persistent:1, Number:14, _:28/binary, Bytes:32, _:Bytes/binary, Rest/binary>>, StepsLeft) ->
    has_valid_records(Rest, StepsLeft#{Number => 2});
has_valid_records(<<1:1, _:15, Incomplete/binary>>, StepsLeft) ->
    has_valid_records(Incomplete, StepsLeft);
has_valid_records(<<1:2, Number:14, Rest/binary>>, StepsLeft) when map_get(Number, StepsLeft) > 0 ->
    has_valid_records(Rest, StepsLeft#{Number := map_get(Number, StepsLeft) - 1});
has_valid_records(Rest, _StepsLeft) ->
    Rest =:= <<>>.


%% The members and all metadata are in the log of the store, and not in this file. Source: rabbitmq/khepri, `khepri_cluster`.
write_metadata_config(Names, Folder) ->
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
               machine => {module, khepri_machine, #{store_id => rabbitmq_metadata, member => Member}}
              },
    File = filename:join([filename:dirname(Names), binary_to_list(Id), "config"]),
    has_one_term(File) orelse replace(File, io_lib:format("~p.~n", [Config]), Folder).


%% A broker that has run with this image had all flags that it requires. It takes the others from its peers when it starts.
certain_flags(Folder) ->
    Modules = string:lexemes(os:cmd("find / -xdev -name 'rabbit*_ff.beam' 2>/dev/null"), "\n"),
    Modules =/= [] orelse error(no_feature_flags_in_image),

    Required = [ Name
                 || Module <- Modules,
                    {ok, {_, [{attributes, Attributes}]}} <- [beam_lib:chunks(Module, [attributes])],
                    {rabbit_feature_flag, Flags} <- Attributes,
                    {Name, #{stability := required}} <- Flags ],
    UsesMnesia = filelib:is_file(filename:join(Folder, "schema.DAT")),
    lists:usort(Required ++ [ khepri_db || not UsesMnesia ]).


files(Pattern, Folder) ->
    [ filename:join(Folder, File) || File <- filelib:wildcard(Pattern, Folder) ].


first_bytes(File) ->
    {ok, Device} = file:open(File, [read, binary]),
    Read = file:read(Device, 4),
    ok = file:close(Device),
    case Read of
        {ok, Bytes} -> Bytes;
        eof -> <<>>
    end.


%% The table has the folder of each Raft member, and each folder has the name of its member. If two have the same name, the
%% newer one counts. Source: rabbitmq/ra, `ra_directory`.
rebuild_names(File, Folder) ->
    Configs = lists:sort([ {filelib:last_modified(Config), Config} || Config <- files("*/config", filename:dirname(File)) ]),
    New = filename:join(filename:dirname(Folder), "mqctl-repaired-names"),
    file:delete(New),

    {ok, Table} = dets:open_file(names, [{file, New}]),
    [ ok = dets:insert(Table, {Name, Id}) || {_, Config} <- Configs, {ok, [#{id := {Name, _}, uid := Id}]} <- [file:consult(Config)] ],
    ok = dets:close(Table),

    {ok, _} = file:copy(File, copy_of(File, Folder)),
    ok = file:rename(New, File).


is_table(File) ->
    dets:is_dets_file(File) =:= true andalso can_open(File).


%% RabbitMQ itself repairs a table that was only not closed.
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


set_aside(File, Folder) ->
    ok = file:rename(File, copy_of(File, Folder)).


%% The file has its old or its new content at every moment.
replace(File, Content, Folder) ->
    {ok, _} = file:copy(File, copy_of(File, Folder)),
    New = filename:join(filename:dirname(Folder), "mqctl-repaired-file"),
    ok = file:write_file(New, Content, [sync]),
    ok = file:rename(New, File).


copy_of(File, Folder) ->
    Base = filename:dirname(Folder),
    Time = integer_to_list(erlang:system_time(second)),
    Copy = filename:join([Base, "mqctl-copy-of-damaged-files", Time, string:prefix(File, Base ++ "/")]),
    ok = filelib:ensure_dir(Copy),
    Copy.
