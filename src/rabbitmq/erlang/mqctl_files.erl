%% The files of queues in a running broker. RabbitMQ starts without reading most of them, and only a client meets the damage.
-module(mqctl_files).

-export([damaged/0, damaged_in_stream/1, damaged_in_store/1, classic_folder/1, quorum_folders/1, stream_folder/1]).
-export([make_accessible/1, keep_copy/1, set_aside/1, folder_size/1]).

-type finding() :: {file:filename(), damaged | forbidden}.


%% Reads a few bytes for each stream and each virtual host, so it misses damage in the middle of a file. Classic queues find
%% and drop the damage in their own files, and log that.
-spec damaged() -> [map()].
damaged() ->
    InStreams = [ describe(Finding, mqctl_queues:names(Stream), mqctl_versions:member_brokers(Stream) =/= [node()])
                  || Stream <- mqctl_queues:streams(), Finding <- damaged_in_stream(Stream) ],
    InStores = [ describe(Finding, [mqctl_text:from_bytes(Vhost), null], false)
                 || Tables <- [store_tables()], Vhost <- rabbit_vhost:list_names(), Finding <- damaged_in_store(Vhost, Tables) ],
    InStreams ++ InStores.


describe({File, Fault}, [Vhost, Stream], HasCopies) ->
    Path = string:prefix(unicode:characters_to_binary(File), [mqctl_versions:data_folder(), "/"]),
    #{path => mqctl_text:from_bytes(Path), isForbidden => Fault =:= forbidden, vhost => Vhost, stream => Stream, hasCopies => HasCopies}.


%% Reads the beginnings of the oldest 100 segments and of the newest one, and of their indexes.
%% Source: rabbitmq/osiris, `osiris_log`.
-spec damaged_in_stream(tuple()) -> [finding()].
damaged_in_stream(Stream) ->
    Folder = stream_folder(Stream),
    [ {File, fault(Read)}
      || Pattern <- ["*.segment", "*.index"],
         [Newest | Older] <- [lists:reverse(filelib:wildcard(Pattern, Folder))],
         Name <- lists:sublist(lists:reverse(Older), 100) ++ [Newest],
         File <- [filename:join(Folder, Name)],
         Read <- [read(File, 0, 9)],
         not is_stream_file(Read, Name =:= Newest),
         is_fault_of_file(Read) ].


%% The first chunk of a segment follows its header. The newest files may still be empty, and the retention deletes old ones.
is_stream_file({ok, <<"OSIL", _Version:32, 16#50>>}, _IsNewest) -> true;
is_stream_file({ok, <<"OSIL", _Version:32>>}, IsNewest) -> IsNewest;
is_stream_file({ok, <<"OSII", _/binary>>}, _IsNewest) -> true;
is_stream_file(eof, IsNewest) -> IsNewest;
is_stream_file(Read, _IsNewest) -> Read =:= {error, enoent}.


%% The store of a virtual host has the messages above 4 KiB of its classic queues. It trusts its index after a clean stop. A
%% queue then crashes at each attempt to deliver a message that is not where the index says.
%%
%% Looks for the messages beyond the ends of their files, and for a sample of the others. Source: RabbitMQ, `rabbit_msg_store`.
-spec damaged_in_store(binary()) -> [finding()].
damaged_in_store(Vhost) ->
    damaged_in_store(Vhost, store_tables()).


damaged_in_store(Vhost, Tables) ->
    Store = (catch rabbit_vhost_msg_store:vhost_store_pid(Vhost, msg_store_persistent)),
    case Tables of
        #{{Store, rabbit_msg_store_ets_index} := Index, {Store, rabbit_msg_store_cur_file} := Cache} ->
            Folder = filename:join(rabbit_vhost:msg_store_dir_path(Vhost), "msg_store_persistent"),

            %% The newest messages are delivered from a cache, and may not be in their file yet.
            Stored = [ Location || Location <- suspects(Folder, Index), not ets:member(Cache, element(2, Location)) ],

            %% The store may be moving a message to another place.
            Misplaced = [ Location || Location <- Stored, check_message(Folder, Index, Location) =/= [] ],
            Misplaced =/= [] andalso timer:sleep(1000),
            lists:usort(lists:append([ check_message(Folder, Index, Location) || Location <- Misplaced ]));
        _ ->
            []
    end.


%% The tables of all stores, by their process and their name. They are not registered under these names.
store_tables() ->
    Tables = ets:all(),
    Names = lists:zipwith(fun ets:info/2, Tables, lists:duplicate(length(Tables), name)),
    maps:from_list([ {{ets:info(Table, owner), Name}, Table}
                     || {Table, Name} <- lists:zip(Tables, Names), Name =:= rabbit_msg_store_ets_index orelse Name =:= rabbit_msg_store_cur_file ]).


%% A record begins with its size and the id of its message, and ends with the byte 255.
check_message(Folder, Index, {msg_location, Id, _References, Number, Offset, Size} = Location) ->
    File = filename:join(Folder, integer_to_list(Number) ++ ".rdq"),
    [ {File, fault(Read)}
      || {Position, Expected} <- [{Offset + 8, Id}, {Offset + Size - 1, <<255>>}],
         Read <- [read(File, Position, byte_size(Expected))],
         Read =/= {ok, Expected},
         is_fault_of_file(Read),
         ets:lookup(Index, Id) =:= [Location] ].


suspects(Folder, Index) ->
    Sizes = maps:from_list([ {Number, filelib:file_size(filename:join(Folder, Name))}
                             || Name <- filelib:wildcard("*.rdq", Folder), {Number, ".rdq"} <- [string:to_integer(Name)] ]),
    IsBeyondEnd = {'orelse', {'not', {is_map_key, '$2', {const, Sizes}}}, {'>', {'+', '$3', '$4'}, {map_get, '$2', {const, Sizes}}}},
    some_locations(Index, IsBeyondEnd) ++ some_locations(Index, true).


some_locations(Index, Condition) ->
    IsStored = [{'>', '$1', 0}, {is_integer, '$2'}, Condition],
    case ets:select(Index, [{{msg_location, '_', '$1', '$2', '$3', '$4'}, IsStored, ['$_']}], 25) of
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


%% Bytes.
-spec folder_size(file:filename_all()) -> non_neg_integer().
folder_size(Folder) ->
    filelib:fold_files(Folder, "", true, fun(File, Bytes) -> Bytes + filelib:file_size(File) end, 0).
