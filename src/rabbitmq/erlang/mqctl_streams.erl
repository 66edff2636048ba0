%% Keeps the messages of streams when most of their members have lost their volumes, or their coordinator has lost its data.
-module(mqctl_streams).

-export([shrink/1, verify/1, replace_coordinator/0, announce/1, while_stopped/2]).


%% Makes the streams run without the `lost` brokers, and notes how far each stream reaches.
%%
%% This must be done before these brokers return with blank volumes. Two empty members of three would elect one of
%% themselves, and the member with the messages would cut its files to match (seen on 4.3.6).
-spec shrink(map()) -> ok.
shrink(#{<<"lost">> := Names}) ->
    mqctl_members:lock(),

    %% There is no coordinator before the first stream. RabbitMQ 3.10 cannot shrink it, so its streams stay down.
    case is_pid(whereis(rabbit_stream_coordinator)) andalso mqctl_versions:can_shrink_raft_cluster() of
        true -> remove([ binary_to_atom(Name, utf8) || Name <- Names ]);
        false -> ok
    end.


remove(Lost) ->
    [ mqctl_errors:fail("~s runs again", [Broker]) || Broker <- nodes(), lists:member(Broker, Lost) ],
    shrink_coordinator(Lost),

    %% `rabbit_stream_queue:delete_replica` refuses a broker that the cluster has forgotten.
    [ {ok, ok, _} = rabbit_stream_coordinator:delete_replica(id(Stream), Broker)
      || Stream <- surviving(Lost), Broker <- mqctl_versions:member_brokers(Stream), lists:member(Broker, Lost) ],
    mqctl_errors:retry(fun() -> require_running_without(Lost) end, 120),

    Offsets = maps:from_list([ {id(Stream), last_offset(Stream)} || Stream <- surviving(Lost) ]),
    ok = file:write_file(offsets_file(), term_to_binary(Offsets), [sync]).


shrink_coordinator(Lost) ->
    Coordinator = {rabbit_stream_coordinator, node()},
    {ok, Servers, _} = ra:members({local, Coordinator}),
    [ Broker || {_, Broker} <- Servers, lists:member(Broker, Lost) ] =/= [] andalso
    (ok = ra_server_proc:force_shrink_members_to_current_member(Coordinator)),
    mqctl_errors:retry(fun() -> element(1, ra:members(Coordinator)) end, 8).


require_running_without(Lost) ->
    Runs = fun(Stream) ->
                   Members = mqctl_versions:member_brokers(Stream),
                   Members -- Lost =:= Members andalso is_integer(catch last_offset(Stream))
           end,
    case [ Stream || Stream <- surviving(Lost), not Runs(Stream) ] of
        [] ->
            ok;
        [First | _] = Waiting ->
            Format = "~b streams do not run without the lost brokers, such as `~ts`",
            mqctl_errors:fail(Format, [length(Waiting), mqctl_queues:title(First)])
    end.


%% Fails if a stream ends earlier than `shrink` has noted on this broker.
-spec verify(map()) -> ok.
verify(_Input) ->
    mqctl_members:lock(),
    Noted =
        case file:read_file(offsets_file()) of
            {ok, Bytes} -> binary_to_term(Bytes);
            {error, enoent} -> #{}
        end,

    case [ Stream || Stream <- mqctl_queues:streams(), {ok, Offset} <- [maps:find(id(Stream), Noted)], last_offset(Stream) < Offset ] of
        [] ->
            file:delete(offsets_file()),
            ok;
        [First | _] = Shorter ->
            Format = "~b streams have lost messages, such as `~ts`; to accept that, delete the file ~ts",
            mqctl_errors:fail(Format, [length(Shorter), mqctl_queues:title(First), offsets_file()])
    end.


%% Gives the only broker a new coordinator. The old one had nothing but the list of the streams and their members.
-spec replace_coordinator() -> ok.
replace_coordinator() ->
    Id = rabbit_stream_coordinator,
    [ mqctl_files:set_aside(ra_env:server_data_dir(coordination, Old)) || Old <- [ra_directory:uid_of(coordination, Id)], Old =/= undefined ],
    catch ra:force_delete_server(coordination, {Id, node()}),
    lists:foreach(fun(Stream) -> announce(Stream) end, mqctl_queues:streams()).


%% Tells the coordinator of a stream that it does not know. Only for a stream with one member: a new coordinator would let the
%% first member lead, and the others would cut their files to match.
-spec announce(tuple()) -> term().
announce(Stream) ->
    IsUnknown = not is_pid(whereis(rabbit_stream_coordinator)) orelse rabbit_stream_coordinator:members(id(Stream)) =:= {error, not_found},
    IsUnknown andalso mqctl_versions:member_brokers(Stream) =:= [node()] andalso
    (catch rabbit_stream_coordinator:new_stream(Stream, node())).


%% Runs the work while the only member of a stream is stopped. Otherwise the coordinator would start it again within
%% milliseconds. No other stream of this coordinator can start meanwhile.
-spec while_stopped(tuple(), fun(() -> Result)) -> Result.
while_stopped(Stream, Work) ->
    {ok, _, Coordinator} = ra:members({rabbit_stream_coordinator, node()}),
    ok = sys:suspend(Coordinator),
    try
        %% A start may be under way.
        timer:sleep(1000),
        ok = osiris_server_sup:stop_child(node(), id(Stream)),
        Work()
    after
        sys:resume(Coordinator)
    end.


surviving(Lost) ->
    [ Stream || Stream <- mqctl_queues:streams(), mqctl_versions:member_brokers(Stream) -- Lost =/= [] ].


%% The id changes if a client deletes a stream and declares it again.
id(Stream) ->
    maps:get(name, amqqueue:get_type_state(Stream)).


last_offset(Stream) ->
    Writer = amqqueue:get_pid(Stream),
    {Offset, _Time} = maps:get(node(Writer), osiris_writer:query_replication_state(Writer)),
    Offset.


offsets_file() ->
    filename:join(filename:dirname(mqctl_versions:data_folder()), "mqctl-stream-offsets").
