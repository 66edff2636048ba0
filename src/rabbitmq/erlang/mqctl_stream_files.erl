%% Repairs a stream segment and its index. Source for both formats: rabbitmq/osiris, `osiris_log`.
-module(mqctl_stream_files).

-export([repair/1]).


%% `Name` is the path of both files without their extensions. The stream must be stopped.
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
