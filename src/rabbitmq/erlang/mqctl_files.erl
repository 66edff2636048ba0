%% Queue files in a running broker. RabbitMQ starts without reading most of them, so damage goes
%% unnoticed until a client hits it.
-module(mqctl_files).

-export([damaged/0, quorum_dirs/1, read/3, is_about_file/1, fault/1]).
-export([make_accessible/1, keep_copy/1, set_aside/1, dir_size/1]).

-export_type([finding/0]).

-type finding() :: {file:filename(), damaged | forbidden}.
-type read() :: {ok, binary()} | eof | {error, atom()}.


%% Reads only a few bytes per stream and virtual host, so it misses damage in the middle of a file.
%% Classic queues detect, drop and log the damage in their own files.
-spec damaged() -> [map()].
damaged() ->
    Check = fun(Read) -> mqctl_errors:if_known(damagedFiles, Read, []) end,
    InStreams =
        [ describe(Finding,
                   mqctl_queues:names(Stream),
                   mqctl_versions:member_brokers(Stream) =/= [node()])
          || Stream <- mqctl_queues:streams(),
             Dir <- [mqctl_stream_files:dir(Stream)],
             Finding <- Check(fun() -> mqctl_stream_files:damaged(Dir) end) ],
    InStores = [ describe(Finding, [mqctl_text:from_bytes(Vhost), null], false)
                 || Tables <- [mqctl_message_store:tables()],
                    Vhost <- rabbit_vhost:list_names(),
                    Finding <- Check(fun() -> mqctl_message_store:damaged(Vhost, Tables) end) ],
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


%% Other errors, such as running out of file descriptors, say nothing about the file.
-spec is_about_file(read()) -> boolean().
is_about_file({error, Reason}) -> lists:member(Reason, [eacces, enoent, eio]);
is_about_file(_Bytes) -> true.


-spec fault(read()) -> damaged | forbidden.
fault({error, eacces}) -> forbidden;
fault(_Read) -> damaged.


-spec read(file:filename(), non_neg_integer(), pos_integer()) -> read().
read(File, Offset, Bytes) ->
    case file:open(File, [read, raw, binary]) of
        {ok, Device} ->
            Read = file:pread(Device, Offset, Bytes),
            ok = file:close(Device),
            Read;
        Error ->
            Error
    end.


%% The directory of this broker's member, if it has one.
-spec quorum_dirs(tuple()) -> [file:filename()].
quorum_dirs(Queue) ->
    {Name, _} = amqqueue:get_pid(Queue),
    mqctl_versions:member_dirs(Name).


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
