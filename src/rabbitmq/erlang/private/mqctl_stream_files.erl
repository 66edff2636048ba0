%% Checks and repairs a stream's segments and their indexes.
%% Source for both formats: rabbitmq/osiris, `osiris_log`, from 1.2 to 1.14.
-module(mqctl_stream_files).

-export([dir/1, damaged/1, repair/1]).


-spec dir(tuple()) -> string().
dir(Stream) ->
    #{name := Id} = amqqueue:get_type_state(Stream),
    unicode:characters_to_list(osiris_log:directory(Id)).


%% Reads the start of the oldest 100 segments in a directory, the newest one, and their indexes.
-spec damaged(string()) -> [mqctl_files:finding()].
damaged(Dir) ->
    Names = filelib:wildcard("*", Dir),
    Segments = with_extension(".segment", Names),
    Indexes = with_extension(".index", Names),
    Reads = [ {File, Read, classify(Read, Name =:= Newest)}
              || Kind <- [Segments, Indexes],
                 [Newest | Older] <- [lists:reverse(Kind)],
                 Name <- lists:sublist(lists:reverse(Older), 100) ++ [Newest],
                 File <- [filename:join(Dir, Name)],
                 Read <- [mqctl_files:read(File, 0, 9)] ],

    %% Strange bytes are only damage next to a file in the format that mqctl knows.
    Has = fun(Class) -> lists:keymember(Class, 3, Reads) end,
    IsRenamed = lists:member([], [Segments, Indexes]) andalso Names =/= Segments ++ Indexes,
    (IsRenamed orelse Has(newer) orelse (Has(strange) andalso not Has(intact))) andalso
    mqctl_errors:unknown_layout("a stream's files", []),

    [ {File, mqctl_files:fault(Read)}
      || {File, Read, Class} <- Reads,
         Class =:= broken orelse Class =:= strange ].


with_extension(Extension, Names) ->
    Extensions = lists:map(fun filename:extension/1, Names),
    mqctl_columns:filter(Names, Extensions, Extension, []).


%% A segment's first chunk follows its header, and starts with a 5 and its own version. The newest
%% files may still be empty, and retention deletes old ones.
classify({ok, <<"OSIL", 1:32, 5:4, 0:4>>}, _IsNewest) -> intact;
classify({ok, <<"OSII", 1:32, _/binary>>}, _IsNewest) -> intact;
classify({ok, <<"OSIL", 1:32>>}, true) -> intact;
classify({ok, <<"OSIL", 1:32, 5:4, _Version:4>>}, _IsNewest) -> newer;
classify({ok, <<"OSI", _, Version:32, _/binary>>}, _IsNewest) when Version > 1 -> newer;
classify({ok, <<"OSIL", _/binary>>}, _IsNewest) -> broken;
classify({ok, <<0:72>>}, _IsNewest) -> broken;
classify({ok, _Bytes}, _IsNewest) -> strange;
classify(eof, false) -> broken;
classify(Read, _IsNewest) when Read =:= eof; Read =:= {error, enoent} -> unread;
classify(Error, _IsNewest) ->
    case mqctl_files:is_about_file(Error) of
        true -> broken;
        false -> unread
    end.


%% `Name` is the path of both files without their extensions. The stream must be stopped, and
%% `damaged` must have recognized its files.
%%
%% The index is rebuilt from the intact chunks at the start of the segment. RabbitMQ truncates a
%% segment to what its index lists, and empties the index of a segment that it can't open, so just
%% fixing the file mode would lose all messages.
-spec repair(string()) -> ok.
repair(Name) ->
    [Segment, Index] = Files = files([Name]),
    [ mqctl_files:keep_copy(File) || File <- Files, filelib:is_file(File) ],

    {ok, Device} = file:open(Segment, [read, write, raw, binary]),
    {Records, NextOffset} = index_records(Device, 8, [], none),
    ok = file:pwrite(Device, 0, <<"OSIL", 1:32>>),
    ok = file:close(Device),

    %% Consumers can't get past a gap. A segment is named after its first offset.
    Names = lists:map(fun filename:rootname/1,
                      filelib:wildcard(filename:join(filename:dirname(Name), "*.segment"))),
    {Older, [Name | Newer]} = lists:splitwith(fun(Other) -> Other =/= Name end, Names),
    HasGap = Newer =/= [] andalso list_to_integer(filename:basename(hd(Newer))) =/= NextOffset,
    HasGap andalso [ mqctl_files:set_aside(File) || File <- files(Older) ],

    case HasGap orelse Records =:= [] of
        true -> lists:foreach(fun file:delete/1, [Index, Segment]);
        false -> ok = file:write_file(Index, [<<"OSII", 1:32>> | Records], [sync])
    end.


files(Names) ->
    [ Name ++ Extension || Name <- Names, Extension <- [".segment", ".index"] ].


%% Returns the records for the intact chunks, and the offset that follows them.
index_records(Device, Position, Records, NextOffset) ->
    case file:pread(Device, Position, 48) of
        {ok, <<16#50, Type, _:16, Messages:32, Time:64, Epoch:64, Offset:64, Checksum:32,
               DataBytes:32, TrailerBytes:32, FilterBytes, _:24>>} ->
            Data = Position + 48 + FilterBytes,
            Record = <<Offset:64, Time:64, Epoch:64, Position:32, Type>>,
            case has_checksum(file:pread(Device, Data, DataBytes), Checksum) of
                true ->
                    index_records(Device,
                                  Data + DataBytes + TrailerBytes,
                                  [Record | Records],
                                  Offset + Messages);
                false -> {lists:reverse(Records), NextOffset}
            end;
        _ ->
            {lists:reverse(Records), NextOffset}
    end.


has_checksum({ok, Data}, Checksum) -> erlang:crc32(Data) =:= Checksum;
has_checksum(_NoData, _Checksum) -> false.
