%% Queue files in a running broker. RabbitMQ starts without reading most of them, so damage goes
%% unnoticed until a client hits it.
-module(mqctl_files).

-export([damaged/0,
         damaged_in_stream/1,
         damaged_in_store/1,
         classic_dir/1,
         quorum_dirs/1,
         stream_dir/1]).
-export([make_accessible/1, keep_copy/1, set_aside/1, dir_size/1]).

-type finding() :: {file:filename(), damaged | forbidden}.


%% Reads only a few bytes per stream and virtual host, so it misses damage in the middle of a file.
%% Classic queues detect, drop and log the damage in their own files.
-spec damaged() -> [map()].
damaged() ->
    InStreams = [ describe(Finding,
                           mqctl_queues:names(Stream),
                           mqctl_versions:member_brokers(Stream) =/= [node()])
                  || Stream <- mqctl_queues:streams(), Finding <- damaged_in_stream(Stream) ],
    InStores = [ describe(Finding, [mqctl_text:from_bytes(Vhost), null], false)
                 || Tables <- [store_tables()],
                    Vhost <- rabbit_vhost:list_names(),
                    Finding <- damaged_in_store(Vhost, Tables) ],
    InStreams ++ InStores.


describe({File, Fault}, [Vhost, Stream], HasCopies) ->
    Path = string:prefix(unicode:characters_to_binary(File), [mqctl_versions:data_dir(), "/"]),
    #{
      path => mqctl_text:from_bytes(Path),
      isForbidden => Fault =:= forbidden,
      vhost => Vhost,
      stream => Stream,
      hasCopies => HasCopies
     }.


%% Reads the start of the oldest 100 segments, the newest one, and their indexes.
%% Source: rabbitmq/osiris, `osiris_log`.
-spec damaged_in_stream(tuple()) -> [finding()].
damaged_in_stream(Stream) ->
    Dir = stream_dir(Stream),
    [ {File, fault(Read)}
      || Pattern <- ["*.segment", "*.index"],
         [Newest | Older] <- [lists:reverse(filelib:wildcard(Pattern, Dir))],
         Name <- lists:sublist(lists:reverse(Older), 100) ++ [Newest],
         File <- [filename:join(Dir, Name)],
         Read <- [read(File, 0, 9)],
         not is_stream_file(Read, Name =:= Newest),
         is_file_error(Read) ].


%% A segment's first chunk follows its header. The newest files may still be empty, and retention
%% deletes old ones.
is_stream_file({ok, <<"OSIL", _Version:32, 16#50>>}, _IsNewest) -> true;
is_stream_file({ok, <<"OSIL", _Version:32>>}, IsNewest) -> IsNewest;
is_stream_file({ok, <<"OSII", _/binary>>}, _IsNewest) -> true;
is_stream_file(eof, IsNewest) -> IsNewest;
is_stream_file(Read, _IsNewest) -> Read =:= {error, enoent}.


%% A virtual host's message store holds classic queue messages larger than 4 KiB. After a clean
%% shutdown it trusts its index, and a queue then crashes every time it tries to deliver a message
%% that isn't where the index says.
%%
%% Checks messages that are indexed past the end of their file, plus a sample of the rest. Source:
%% RabbitMQ, `rabbit_msg_store`.
-spec damaged_in_store(binary()) -> [finding()].
damaged_in_store(Vhost) ->
    damaged_in_store(Vhost, store_tables()).


damaged_in_store(Vhost, Tables) ->
    Store = mqctl_errors:tolerate(
              fun() -> rabbit_vhost_msg_store:vhost_store_pid(Vhost, msg_store_persistent) end),
    case Tables of
        #{
          {Store, rabbit_msg_store_ets_index} := Index, {Store, rabbit_msg_store_cur_file} := Cache
         } ->
            Dir = filename:join(rabbit_vhost:msg_store_dir_path(Vhost), "msg_store_persistent"),

            %% The newest messages are delivered from a cache, and may not be in their file yet.
            Stored = [ Location
                       || Location <- suspects(Dir, Index),
                          not ets:member(Cache, element(2, Location)) ],

            %% The store may be in the middle of relocating a message, so check twice.
            Misplaced = [ Location
                          || Location <- Stored, check_message(Dir, Index, Location) =/= [] ],
            Misplaced =/= [] andalso timer:sleep(1000),
            lists:usort(
              lists:append([ check_message(Dir, Index, Location) || Location <- Misplaced ]));
        _ ->
            []
    end.


%% The tables of all stores, keyed by owner and name. They can't be looked up by name because they
%% aren't named tables.
store_tables() ->
    Tables = ets:all(),
    Names = lists:zipwith(fun ets:info/2, Tables, lists:duplicate(length(Tables), name)),
    maps:from_list(
      [ {{ets:info(Table, owner), Name}, Table}
        || {Table, Name} <- lists:zip(Tables, Names),
           Name =:= rabbit_msg_store_ets_index orelse Name =:= rabbit_msg_store_cur_file ]).


%% A record starts with its size and message ID, and ends with the byte 255.
check_message(Dir, Index, {msg_location, Id, _References, Number, Offset, Size} = Location) ->
    File = filename:join(Dir, integer_to_list(Number) ++ ".rdq"),
    [ {File, fault(Read)}
      || {Position, Expected} <- [{Offset + 8, Id}, {Offset + Size - 1, <<255>>}],
         Read <- [read(File, Position, byte_size(Expected))],
         Read =/= {ok, Expected},
         is_file_error(Read),
         ets:lookup(Index, Id) =:= [Location] ].


suspects(Dir, Index) ->
    Sizes = maps:from_list([ {Number, filelib:file_size(filename:join(Dir, Name))}
                             || Name <- filelib:wildcard("*.rdq", Dir),
                                {Number, ".rdq"} <- [string:to_integer(Name)] ]),
    IsBeyondEnd = {'orelse', {'not', {is_map_key, '$2', {const, Sizes}}},
                             {'>', {'+', '$3', '$4'}, {map_get, '$2', {const, Sizes}}}},
    some_locations(Index, IsBeyondEnd) ++ some_locations(Index, true).


some_locations(Index, Condition) ->
    IsStored = [{'>', '$1', 0}, {is_integer, '$2'}, Condition],
    case ets:select(Index, [{{msg_location, '_', '$1', '$2', '$3', '$4'}, IsStored, ['$_']}], 25) of
        {Locations, _Continuation} -> Locations;
        '$end_of_table' -> []
    end.


%% Other errors, such as running out of file descriptors, say nothing about the file.
is_file_error({error, Reason}) -> lists:member(Reason, [eacces, enoent, eio]);
is_file_error(_Bytes) -> true.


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
-spec classic_dir(tuple()) -> file:filename().
classic_dir(Queue) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    <<Hash:128>> = erlang:md5([<<"queue">>, Vhost, Name]),
    filename:join([rabbit_vhost:msg_store_dir_path(Vhost), "queues", integer_to_list(Hash, 36)]).


%% The directory of this broker's member, if it has one.
-spec quorum_dirs(tuple()) -> [file:filename()].
quorum_dirs(Queue) ->
    {Name, _} = amqqueue:get_pid(Queue),
    mqctl_versions:member_dirs(Name).


-spec stream_dir(tuple()) -> string().
stream_dir(Stream) ->
    #{name := Id} = amqqueue:get_type_state(Stream),
    unicode:characters_to_list(osiris_log:directory(Id)).


%% Gives the owner read and write access to everything under a path. Fails on a file that someone
%% else owns, because that file isn't damaged and must be kept.
-spec make_accessible(file:filename()) -> term().
make_accessible(Path) ->
    case file:read_link_info(Path) of
        {ok, {file_info, _, Type, Access, _, _, _, Mode, _, _, _, _, _, _}} when Type =/= symlink ->
            Access =:= read_write orelse
            file:change_mode(Path, Mode bor 8#700) =:= ok orelse
            mqctl_errors:fail(
              "the broker cannot access `~ts`; fix its ownership to recover it without data loss",
              [Path]),
            [ make_accessible(filename:join(Path, Name))
              || {ok, Names} <- [file:list_dir(Path)], Name <- Names ];
        _ ->
            ok
    end.


-spec keep_copy(file:filename()) -> ok.
keep_copy(File) ->
    make_accessible(File),
    {ok, _} = file:copy(File, copy_path(File)),
    ok.


%% Moves a file or directory to where the broker won't see it.
-spec set_aside(file:filename()) -> ok.
set_aside(Path) ->
    make_accessible(Path),
    case file:rename(Path, copy_path(Path)) of
        ok -> ok;
        {error, enoent} -> ok
    end.


%% Many files share a name, so a copy keeps its parent directories.
copy_path(Path) ->
    Base = filename:dirname(mqctl_versions:data_dir()),
    Time = integer_to_list(erlang:system_time(millisecond)),
    Copy = filename:join(
             [Base, "mqctl-copy-of-damaged-files", Time, string:prefix(Path, Base ++ "/")]),
    ok = filelib:ensure_dir(Copy),
    Copy.


%% In bytes.
-spec dir_size(file:filename_all()) -> non_neg_integer().
dir_size(Dir) ->
    filelib:fold_files(Dir, "", true, fun(File, Bytes) -> Bytes + filelib:file_size(File) end, 0).
