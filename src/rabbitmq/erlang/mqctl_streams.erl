%% Preserves a stream's messages when most of its members have lost their volumes, or the
%% coordinator has lost its data.
-module(mqctl_streams).

-export([shrink/2, verify/1, replace_coordinator/0, announce/1, while_stopped/2]).


%% Gets the streams running without the lost brokers, and records each stream's last offset.
%%
%% This must happen before those brokers come back with blank volumes. Two empty members out of
%% three would elect one of themselves, and the member with the messages would truncate its files to
%% match (seen on 4.3.6).
-spec shrink([node()], [node()]) -> ok.
shrink(Survivors, Lost) ->
    Id = rabbit_stream_coordinator,

    %% There is no coordinator until the first stream is declared.
    case [ Broker
           || Broker <- Survivors, is_pid(erpc:call(Broker, erlang, whereis, [Id], 20000)) ] of
        [] ->
            ok;
        Running ->
            mqctl_raft:shrink(Id, Running),
            Coordinator = {Id, hd(Running)},
            mqctl_errors:retry(fun() -> element(1, ra:members(Coordinator)) end, 8),
            [ remove_members(Coordinator, Stream, Lost) || Stream <- surviving(Lost) ],
            record_offsets(Lost)
    end.


%% Deleting a replica stops all members, which then elect the most advanced one. But if the writer
%% had already stopped for lack of a majority, the coordinator waits forever for it to stop again
%% (seen on 3.10.8). So that member first rejoins as a replica. `member_deleted` leaves its files
%% alone.
remove_members(Coordinator, Stream, Lost) ->
    mqctl_limits:safe_point(),
    Send = fun(Command, Broker) ->
                   {ok, _, _} =
                       ra:process_command(Coordinator, {Command, id(Stream), #{node => Broker}})
           end,
    Staying = mqctl_versions:member_brokers(Stream) -- Lost,

    case [ Broker || Broker <- maps:keys(members(Stream)), lists:member(Broker, Lost) ] of
        [] ->
            ok;
        [Last | Others] = Leaving ->
            case length(Staying) > length(Leaving) of
                true ->
                    mqctl_errors:retry(
                      fun() -> is_integer(last_offset(mqctl_queues:current(Stream))) andalso ok end,
                      120);
                false ->
                    [ Send(Command, Broker)
                      || Broker <- Staying, Command <- [member_deleted, add_replica] ]
            end,
            [ Send(member_deleted, Broker) || Broker <- Others ],
            Send(delete_replica, Last),
            Send(member_deleted, Last)
    end.


members(Stream) ->
    {ok, Members} = rabbit_stream_coordinator:members(id(Stream)),
    Members.


record_offsets(Lost) ->
    mqctl_errors:retry(fun() -> require_running_without(Lost) end, 120),

    Offsets = maps:from_list([ {id(Stream), last_offset(Stream)} || Stream <- surviving(Lost) ]),
    ok = file:write_file(offsets_file(), term_to_binary(Offsets), [sync]).


require_running_without(Lost) ->
    IsRunning = fun(Stream) ->
                        Members = mqctl_versions:member_brokers(Stream),
                        Members -- Lost =:= Members andalso
                        is_integer(mqctl_errors:tolerate(fun() -> last_offset(Stream) end))
                end,
    case [ Stream || Stream <- surviving(Lost), not IsRunning(Stream) ] of
        [] ->
            ok;
        [First | _] = Waiting ->
            Format = "some streams are not running without the lost brokers (~b in total), "
                     "such as `~ts`",
            mqctl_errors:fail(Format, [length(Waiting), mqctl_queues:title(First)])
    end.


%% Fails if a stream ends before the offset that `shrink` recorded on this broker. Returns `false`
%% if there are streams, but no record to compare them with.
-spec verify(map()) -> boolean().
verify(_Input) ->
    mqctl_members:lock(),
    case file:read_file(offsets_file()) of
        {ok, Bytes} -> require_offsets(binary_to_term(Bytes));
        {error, enoent} -> mqctl_queues:streams() =:= []
    end.


require_offsets(Recorded) ->
    case [ Stream
           || Stream <- mqctl_queues:streams(),
              {ok, Offset} <- [maps:find(id(Stream), Recorded)],
              last_offset(Stream) < Offset ] of
        [] ->
            file:delete(offsets_file()),
            true;
        [First | _] = Shorter ->
            Format = "some streams have lost messages (~b affected), such as `~ts`; "
                     "to accept the loss, delete the file ~ts",
            mqctl_errors:fail(Format, [length(Shorter), mqctl_queues:title(First), offsets_file()])
    end.


%% Replaces the coordinator in a single-broker cluster. The old one held only the list of streams
%% and their members.
-spec replace_coordinator() -> ok.
replace_coordinator() ->
    Id = rabbit_stream_coordinator,
    [ mqctl_files:set_aside(ra_env:server_data_dir(coordination, Old))
      || Old <- [ra_directory:uid_of(coordination, Id)], Old =/= undefined ],
    mqctl_errors:tolerate(fun() -> ra:force_delete_server(coordination, {Id, node()}) end),
    lists:foreach(fun(Stream) -> announce(Stream) end, mqctl_queues:streams()).


%% Registers a stream that the coordinator doesn't know about. This is limited to single-member
%% streams: a new coordinator would make the first member the leader, and the others would truncate
%% their files to match.
-spec announce(tuple()) -> term().
announce(Stream) ->
    IsUnknown = not is_pid(whereis(rabbit_stream_coordinator)) orelse
        rabbit_stream_coordinator:members(id(Stream)) =:= {error, not_found},
    IsUnknown andalso mqctl_versions:member_brokers(Stream) =:= [node()] andalso
    mqctl_errors:tolerate(fun() -> rabbit_stream_coordinator:new_stream(Stream, node()) end).


%% Runs the work while a stream's only member is stopped. The coordinator is suspended, or it would
%% restart the member within milliseconds. No other stream can start in the meantime.
-spec while_stopped(tuple(), fun(() -> Result)) -> Result.
while_stopped(Stream, Work) ->
    {ok, _, Coordinator} = ra:members({rabbit_stream_coordinator, node()}),
    ok = sys:suspend(Coordinator),
    try
        %% The member may be starting right now.
        timer:sleep(1000),
        ok = osiris_server_sup:stop_child(node(), id(Stream)),
        Work()
    after
        sys:resume(Coordinator)
    end.


surviving(Lost) ->
    [ Stream
      || Stream <- mqctl_queues:streams(), mqctl_versions:member_brokers(Stream) -- Lost =/= [] ].


%% The ID changes if a client deletes and redeclares the stream.
id(Stream) ->
    maps:get(name, amqqueue:get_type_state(Stream)).


last_offset(Stream) ->
    Writer = amqqueue:get_pid(Stream),
    {Offset, _Time} = maps:get(node(Writer), osiris_writer:query_replication_state(Writer)),
    Offset.


offsets_file() ->
    filename:join(filename:dirname(mqctl_versions:data_dir()), "mqctl-stream-offsets").
