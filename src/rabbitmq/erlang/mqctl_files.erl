%% The files of queues in a running broker. RabbitMQ starts without reading most of them, and only a client meets the damage.
-module(mqctl_files).

-export([damaged/0, damaged_in_stream/1, damaged_in_store/1, classic_folder/1, quorum_folders/1, stream_folder/1]).
-export([make_accessible/1, keep_copy/1, set_aside/1]).

-type finding() :: {file:filename(), damaged | forbidden}.


%% Reads a few bytes for each stream and each virtual host, so it misses damage in the middle of a file. Classic queues find
%% and drop the damage in their own files, and log that.
-spec damaged() -> [map()].
damaged() ->
    InStreams = [ describe(Finding, mqctl_queues:names(Stream), mqctl_versions:member_brokers(Stream) =/= [node()])
                  || Stream <- mqctl_queues:streams(), Finding <- damaged_in_stream(Stream) ],
    InStores = [ describe(Finding, [mqctl_text:from_bytes(Vhost), null], false)
                 || Indexes <- [store_indexes()], Vhost <- rabbit_vhost:list_names(), Finding <- damaged_in_store(Vhost, Indexes) ],
    InStreams ++ InStores.


describe({File, Fault}, [Vhost, Stream], HasCopies) ->
    Path = string:prefix(unicode:characters_to_binary(File), [mqctl_versions:data_folder(), "/"]),
    #{path => mqctl_text:from_bytes(Path), isForbidden => Fault =:= forbidden, vhost => Vhost, stream => Stream, hasCopies => HasCopies}.


%% A member needs its first and its last segment to start. Source: rabbitmq/osiris, `osiris_log`.
-spec damaged_in_stream(tuple()) -> [finding()].
damaged_in_stream(Stream) ->
    Folder = stream_folder(Stream),

    %% A new file is empty for a moment, and the retention deletes old ones.
    [ {File, fault(Read)}
      || {Pattern, Magic} <- [{"*.segment", <<"OSIL">>}, {"*.index", <<"OSII">>}],
         [First | _] = Names <- [filelib:wildcard(Pattern, Folder)],
         Name <- lists:usort([First, lists:last(Names)]),
         File <- [filename:join(Folder, Name)],
         Read <- [read(File, 0, 4)],
         not lists:member(Read, [{ok, Magic}, eof, {error, enoent}]),
         is_fault_of_file(Read) ].


%% The store of a virtual host has the messages above 4 KiB of its classic queues. It trusts its index after a clean stop. A
%% queue then crashes at each attempt to deliver a message that is not where the index says.
%%
%% Looks for a sample of the messages. Source: RabbitMQ, `rabbit_msg_store`.
-spec damaged_in_store(binary()) -> [finding()].
damaged_in_store(Vhost) ->
    damaged_in_store(Vhost, store_indexes()).


damaged_in_store(Vhost, Indexes) ->
    Store = (catch rabbit_vhost_msg_store:vhost_store_pid(Vhost, msg_store_persistent)),
    case Indexes of
        #{Store := Index} ->
            Folder = filename:join(rabbit_vhost:msg_store_dir_path(Vhost), "msg_store_persistent"),
            Misplaced = fun(Locations) -> [ Location || Location <- Locations, check_message(Folder, Index, Location) =/= [] ] end,

            %% A message may still be in the store's buffer, or on its way to another place.
            Unwritten = Misplaced(sample(Index)),
            Moving = Misplaced([ Location || Unwritten =/= [], has_flushed(Store), Location <- Unwritten ]),
            Moving =/= [] andalso timer:sleep(1000),
            lists:usort(lists:append([ check_message(Folder, Index, Location) || Location <- Moving ]));
        _ ->
            []
    end.


%% The index of each store, by its process. The tables have no registered names.
store_indexes() ->
    Tables = ets:all(),
    Names = lists:zipwith(fun ets:info/2, Tables, lists:duplicate(length(Tables), name)),
    maps:from_list([ {ets:info(Table, owner), Table} || {Table, rabbit_msg_store_ets_index} <- lists:zip(Tables, Names) ]).


has_flushed(Store) ->
    Store ! sync,
    is_boolean(catch gen_server2:call(Store, successfully_recovered_state, 2000)).


%% A record begins with its size and the id of its message.
check_message(Folder, Index, {msg_location, Id, _References, Number, Offset, _Size} = Location) ->
    File = filename:join(Folder, integer_to_list(Number) ++ ".rdq"),
    Read = read(File, Offset + 8, byte_size(Id)),
    [ {File, fault(Read)} || Read =/= {ok, Id}, is_fault_of_file(Read), ets:lookup(Index, Id) =:= [Location] ].


sample(Index) ->
    IsStored = [{'>', '$1', 0}, {is_integer, '$2'}],
    case ets:select(Index, [{{msg_location, '_', '$1', '$2', '_', '_'}, IsStored, ['$_']}], 50) of
        {Locations, _Continuation} -> Locations;
        '$end_of_table' -> []
    end.


%% Other errors, such as a lack of file descriptors, say nothing about the file.
is_fault_of_file({error, Reason}) -> lists:member(Reason, [eacces, enoent, eio]);
is_fault_of_file(_Bytes) -> true.


fault({error, eacces}) -> forbidden;
fault(_Read) -> damaged.


read(File, Offset, Bytes) ->
    case file:open(File, [read, raw, binary]) of
        {ok, Device} ->
            Read = file:pread(Device, Offset, Bytes),
            ok = file:close(Device),
            Read;
        Error ->
            Error
    end.


%% Source: RabbitMQ, `rabbit_classic_queue_index_v2`.
-spec classic_folder(tuple()) -> file:filename().
classic_folder(Queue) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    <<Hash:128>> = erlang:md5([<<"queue">>, Vhost, Name]),
    filename:join([rabbit_vhost:msg_store_dir_path(Vhost), "queues", integer_to_list(Hash, 36)]).


%% The folder of this broker's member, if it has one.
-spec quorum_folders(tuple()) -> [file:filename()].
quorum_folders(Queue) ->
    {Name, _} = amqqueue:get_pid(Queue),
    [ ra_env:server_data_dir(quorum_queues, Id) || Id <- [ra_directory:uid_of(quorum_queues, Name)], Id =/= undefined ].


-spec stream_folder(tuple()) -> string().
stream_folder(Stream) ->
    #{name := Id} = amqqueue:get_type_state(Stream),
    unicode:characters_to_list(osiris_log:directory(Id)).


%% Lets the owner read and write all below a path. Fails for a file of another owner: it is not damaged, and must stay.
-spec make_accessible(file:filename()) -> term().
make_accessible(Path) ->
    case file:read_link_info(Path) of
        {ok, {file_info, _, Type, Access, _, _, _, Mode, _, _, _, _, _, _}} when Type =/= symlink ->
            Access =:= read_write orelse file:change_mode(Path, Mode bor 8#700) =:= ok orelse
            mqctl_errors:fail("the broker may not use ~ts; correct its owner, and nothing is lost", [Path]),
            [ make_accessible(filename:join(Path, Name)) || {ok, Names} <- [file:list_dir(Path)], Name <- Names ];
        _ ->
            ok
    end.


-spec keep_copy(file:filename()) -> ok.
keep_copy(File) ->
    make_accessible(File),
    {ok, _} = file:copy(File, place_of_copy(File)),
    ok.


%% Moves a file or a folder out of the broker's sight.
-spec set_aside(file:filename()) -> ok.
set_aside(Path) ->
    make_accessible(Path),
    case file:rename(Path, place_of_copy(Path)) of
        ok -> ok;
        {error, enoent} -> ok
    end.


%% Many files have the same name, so a copy keeps the folders above it.
place_of_copy(Path) ->
    Base = filename:dirname(mqctl_versions:data_folder()),
    Time = integer_to_list(erlang:system_time(millisecond)),
    Copy = filename:join([Base, "mqctl-copy-of-damaged-files", Time, string:prefix(Path, Base ++ "/")]),
    ok = filelib:ensure_dir(Copy),
    Copy.
