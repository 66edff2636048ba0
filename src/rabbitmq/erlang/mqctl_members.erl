%% Changes which brokers host the members of quorum queues and streams, and removes brokers from the
%% cluster. Every call is safe to retry.
-module(mqctl_members).

-export([place/1, leave/1, forget/1, forget_lost/1, join/1]).
-export([restore_stream_coordinator/0, lock/0, ordinal/1]).
-export([record_sizes/0, sizes_to_restore/1]).


%% If mqctl is killed, its call keeps running until the next safe point. A new call waits here for
%% it to finish.
-spec lock() -> ok.
lock() ->
    mqctl_limits:lock(membership).


%% Places the members of each quorum queue and stream on exactly the first `size` brokers. With
%% `onlyTooSmall`, it only changes queues that have fewer members than they were declared with.
%% Fails until all queues are done.
-spec place(map()) -> ok.
place(#{<<"size">> := Size, <<"onlyTooSmall">> := OnlyTooSmall, <<"seconds">> := Seconds}) ->
    lock(),
    Deadline = erlang:monotonic_time(second) + Seconds,
    Staying = lists:sort([ Broker || Broker <- mqctl_versions:members(), ordinal(Broker) < Size ]),
    length(Staying) =:= Size orelse
    mqctl_errors:fail("the cluster has ~b of ~b brokers", [length(Staying), Size]),

    Place = fun(Queue) ->
                    mqctl_limits:safe_point(),
                    {mqctl_queues:title(Queue),
                     mqctl_errors:tolerate(fun() -> place_queue(Queue, Staying) end)}
            end,
    Errors = [ Place(Queue)
               || Queue <- misplaced(Staying, OnlyTooSmall),
                  erlang:monotonic_time(second) < Deadline ],

    %% A stream's record lags slightly behind its membership.
    mqctl_errors:tolerate(
      fun() ->
              mqctl_errors:retry(fun() -> misplaced(Staying, OnlyTooSmall) =:= [] andalso ok end, 8)
      end),
    case misplaced(Staying, OnlyTooSmall) of
        [] ->
            grow_stream_coordinator(Staying);
        [First | _] = Left ->
            Title = mqctl_queues:title(First),
            Cause = mqctl_errors:cause(proplists:get_value(Title, Errors, unfinished)),
            mqctl_errors:fail(
              "some queues still need membership changes (~b in total), such as `~ts`: ~ts",
              [length(Left), Title, Cause])
    end.


%% The number at the end of a broker's pod name.
-spec ordinal(node()) -> non_neg_integer().
ordinal(Broker) ->
    {match, [Digits]} =
        re:run(atom_to_list(Broker), "@[^.]*-([0-9]+)([.]|$)", [{capture, [1], list}]),
    list_to_integer(Digits).


misplaced(Staying, OnlyTooSmall) ->
    [ Queue
      || Queue <- mqctl_queues:shared(),
         mqctl_queues:type(Queue) =/= classic,
         Members <- [lists:usort(mqctl_versions:member_brokers(Queue))],
         Members =/= Staying,
         not OnlyTooSmall orelse
         length(Members) < min(mqctl_queues:declared_size(Queue), length(Staying)) ].


%% Each change waits for the existing members to catch up, because RabbitMQ will delete a member
%% even if it holds the only copy. Streams also elect a leader after each change, and two new
%% members form a majority that empties the stream (seen on 4.3.6). The retries are needed because a
%% Raft cluster accepts one membership change at a time, and none right after an election.
place_queue(Queue, Staying) ->
    Members = mqctl_versions:member_brokers(Queue),
    Add = fun(New) ->
                  await_copies(Queue,
                               [ Broker
                                 || Broker <- Staying,
                                    Broker < New orelse lists:member(Broker, Members) ],
                               Staying),
                  add_member(Queue, New)
          end,
    Delete = fun(Old) ->
                     await_copies(Queue, Staying, Staying),
                     delete_member(Queue, Old, Staying)
             end,
    [ mqctl_errors:retry(fun() -> Add(New) end, 8) || New <- Staying -- Members ],
    [ mqctl_errors:retry(fun() -> Delete(Old) end, 8) || Old <- Members -- Staying ],
    unfinished.


add_member(Queue, Broker) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    case mqctl_queues:type(Queue) of
        stream -> rabbit_stream_queue:add_replica(Vhost, Name, Broker);
        quorum -> mqctl_versions:add_voter(Vhost, Name, Broker)
    end.


delete_member(Queue, Broker, Staying) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    case mqctl_queues:type(Queue) of
        stream ->
            rabbit_stream_queue:delete_replica(Vhost, Name, Broker);
        quorum ->
            {Id, _} = amqqueue:get_pid(Queue),
            {ok, _, Leader} = ra:members({Id, node()}),
            Successor = lists:nth(rand:uniform(length(Staying)), Staying),
            Leader =:= {Id, Broker} andalso ra:transfer_leadership(Leader, {Id, Successor}),
            rabbit_quorum_queue:delete_member(Vhost, Name, Broker)
    end.


await_copies(Queue, Brokers, Staying) ->
    Goal = lists:max(maps:values(positions(Queue, Staying))),
    HaveCopies =
        fun() ->
                Positions = positions(Queue, Staying),
                case [ Broker || Broker <- Brokers, maps:get(Broker, Positions, -2) < Goal ] of
                    [] -> ok;
                    Late -> {not_in_sync, Late}
                end
        end,
    mqctl_errors:retry(HaveCopies, 20).


%% The log position of the leader and of each member that is staying.
positions(Outdated, Staying) ->
    {ok, Queue} = rabbit_amqqueue:lookup(amqqueue:get_name(Outdated)),
    case amqqueue:get_pid(Queue) of
        Writer when is_pid(Writer) ->
            maps:map(fun(_, {Offset, _}) -> Offset end,
                     osiris_writer:query_replication_state(Writer));
        {Id, _} = Recorded ->
            Asked =
                case lists:member(node(), mqctl_versions:member_brokers(Queue)) of
                    true -> {Id, node()};
                    false -> Recorded
                end,
            {ok, Servers, {_, Leader}} = ra:members(Asked),
            maps:from_list([ {Broker, applied_index(Server)}
                             || {_, Broker} = Server <- Servers,
                                lists:member(Broker, [Leader | Staying]) ])
    end.


applied_index(Server) ->
    {ok, {{Index, _Term}, _}, _} = ra:local_query(Server, fun erlang:is_tuple/1, 5000),
    Index.


%% Streams can't run unless the coordinator has a majority, and it only looks for new brokers once a
%% minute.
grow_stream_coordinator(Staying) ->
    Id = rabbit_stream_coordinator,
    case [ {Id, Broker}
           || Broker <- Staying, is_pid(erpc:call(Broker, erlang, whereis, [Id], 20000)) ] of
        [] ->
            ok;
        [Coordinator | _] ->
            Grow =
                fun() ->
                        {ok, Servers, Leader} = ra:members(Coordinator),
                        case Staying -- [ Broker || {_, Broker} <- Servers ] of
                            [] ->
                                ok;
                            _Missing ->
                                ra:cast_aux_command(Leader, maybe_resize_coordinator_cluster),
                                mqctl_errors:fail(
                                  "the stream coordinator does not have a member on every broker")
                        end
                end,
            mqctl_errors:retry(Grow, 120)
    end.


%% Starts this broker's coordinator member. A member without data must leave first, because it has
%% forgotten its votes.
-spec restore_stream_coordinator() -> ok.
restore_stream_coordinator() ->
    Id = rabbit_stream_coordinator,
    mqctl_errors:tolerate(fun() -> ra:restart_server(coordination, {Id, node()}) end),
    Others = [ {Id, Broker}
               || Broker <- mqctl_versions:running_members(),
                  is_pid(ask(Broker, erlang, whereis, [Id])) ],
    case is_pid(whereis(Id)) of
        true ->
            ok;
        false when Others =:= [] ->
            mqctl_versions:members() =:= [node()] orelse
            mqctl_errors:fail("no other broker is running the stream coordinator"),
            mqctl_streams:replace_coordinator();
        false ->
            leave_stream_coordinator(element(2, hd(Others))),
            grow_stream_coordinator([node() | [ Broker || {_, Broker} <- Others ]])
    end.


%% Like `forget`, but a running member counts as forgotten: it had already rejoined when an earlier
%% recovery was killed.
-spec forget_lost(map()) -> ok.
forget_lost(#{<<"broker">> := Name} = Input) ->
    Result = mqctl_errors:tolerate(fun() -> forget(Input) end),
    Stopped = mqctl_versions:members() -- mqctl_versions:running_members(),
    lists:member(binary_to_atom(Name, utf8), Stopped) andalso
    mqctl_errors:fail("`~ts` is still a member: ~ts", [Name, mqctl_errors:cause(Result)]),
    ok.


%% Removes a stopped broker from the cluster, along with its classic queues and quorum queue
%% members.
-spec forget(map()) -> ok.
forget(#{<<"broker">> := Name}) ->
    lock(),
    Broker = binary_to_atom(Name, utf8),
    mqctl_errors:tolerate(fun() -> erpc:call(Broker, rabbit, is_running, [], 5000) end) =:=
    true andalso mqctl_errors:fail("`~s` is still running", [Broker]),

    %% The connection to a powered-off node takes a minute to time out.
    erlang:disconnect_node(Broker),
    record_sizes(),
    mqctl_versions:uses_khepri() =:= true orelse mqctl_mnesia:force_load(),
    mqctl_versions:uses_khepri() =:= true orelse mqctl_mnesia:keep_streams_led_by(Broker),
    IsMember = fun() -> lists:member(Broker, mqctl_versions:members()) end,
    Result = IsMember() andalso
        mqctl_errors:tolerate(fun() -> mqctl_versions:forget(Broker, node()) end),
    IsMember() andalso
    mqctl_errors:fail("the cluster did not forget the broker: ~ts", [mqctl_errors:cause(Result)]),

    rabbit_quorum_queue:shrink_all(Broker),
    %% RabbitMQ 3.10 rejects this. Its coordinator restarts the member when the broker comes back.
    [ mqctl_errors:tolerate(fun() -> delete_member(Queue, Broker, []) end)
      || Queue <- mqctl_queues:shared(),
         mqctl_queues:type(Queue) =:= stream,
         lists:member(Broker, mqctl_versions:member_brokers(Queue)) ],
    ok.


%% Remembers the queues that have more members than their declarations say, because it may be a
%% later run that replaces a lost broker. A retry keeps the counts from before the first attempt.
-spec record_sizes() -> ok.
record_sizes() ->
    Larger = [ {mqctl_queues:names(Queue), Size}
               || {Queue, Size} <- current_sizes(), Size > mqctl_queues:declared_size(Queue) ],
    {Recorded, Brokers} = read_sizes(),
    lists:member(node(), Brokers) andalso write_sizes(lists:usort(Larger ++ Recorded)),
    ok.


%% Returns `[[Vhost, Name], Size]` for each queue that is smaller than any broker has recorded, in
%% ascending order. Once there are none, deletes the records that it could read.
-spec sizes_to_restore(map()) -> [list()].
sizes_to_restore(_Input) ->
    Current =
        maps:from_list([ {mqctl_queues:names(Queue), Size} || {Queue, Size} <- current_sizes() ]),
    {Recorded, Brokers} = read_sizes(),
    Pending = [ {Names, Size} || {Names, Size} <- Recorded, maps:get(Names, Current, Size) < Size ],
    Pending =:= [] andalso [ on_sizes_file(Broker, delete, []) || Broker <- Brokers ],
    lists:map(fun erlang:tuple_to_list/1, Pending).


current_sizes() ->
    [ {Queue, length(mqctl_versions:member_brokers(Queue))}
      || Queue <- mqctl_queues:shared(), lists:member(mqctl_queues:type(Queue), [quorum, stream]) ].


%% Also returns the brokers whose records are included. Any other record must be left for a later
%% call.
read_sizes() ->
    Records = [ {Broker, Sizes}
                || Broker <- [node() | nodes()], {ok, Sizes} <- [read_sizes(Broker)] ],
    {Brokers, Lists} = lists:unzip(Records),
    {lists:usort(lists:append(Lists)), Brokers}.


%% A full disk can leave the file truncated. Retrying won't help, so treat it as empty.
read_sizes(Broker) ->
    case on_sizes_file(Broker, read_file, []) of
        {ok, Bytes} -> {ok, mqctl_errors:or_else(fun() -> binary_to_term(Bytes) end, [])};
        {error, enoent} -> {ok, []};
        _ -> unreadable
    end.


%% A full disk must not stop a recovery.
write_sizes(Sizes) ->
    Sizes =/= [] andalso on_sizes_file(node(), write_file, [term_to_binary(Sizes), [sync]]).


%% The serial file is in the broker's data directory on all versions.
on_sizes_file(Broker, Function, Arguments) ->
    Call = fun() ->
                   Directory = filename:dirname(erpc:call(Broker, rabbit_guid, filename, [], 5000)),
                   erpc:call(Broker,
                             file,
                             Function,
                             [filename:join(Directory, "mqctl-queue-sizes") | Arguments],
                             5000)
           end,
    mqctl_errors:tolerate(Call).


%% Makes a broker that started alone join `peer`'s cluster. Peer discovery won't do that if the new
%% broker is in the first pod.
-spec join(map()) -> ok.
join(#{<<"peer">> := PeerName}) ->
    lock(),
    Peer = binary_to_atom(PeerName, utf8),
    rabbit:is_booting() andalso mqctl_errors:fail("the broker is booting"),
    case is_member_for(Peer) of
        true ->
            ok;
        false ->
            rabbit:is_running() andalso require_no_messages(),
            ok = rabbit:stop(),
            ok = mqctl_versions:join(Peer)
    end,
    rabbit:is_running() orelse rabbit:start(),
    ok.


%% Joining wipes the broker, and clients may have published to it while it was running alone. An
%% unresponsive queue may contain messages too.
require_no_messages() ->
    NonEmpty = [ mqctl_queues:title(Queue)
                 || Queue <- mqctl_queues:shared(), mqctl_queues:total(mqctl_queues:counts(Queue)) =/= 0 ],
    NonEmpty =:= [] orelse
    mqctl_errors:fail("the broker accepted messages while running alone; "
                      "consume or purge them first, starting with `~ts`",
                      [hd(NonEmpty)]).


%% Stops this broker, makes `peer`'s cluster forget it, and renames its data directory. Fails and
%% leaves the broker running if it hosts a queue member, or a classic queue that isn't in `lost`.
%%
%% The Erlang VM stays up throughout, because in a two-broker cluster the peer alone wouldn't have
%% the majority needed to forget it.
-spec leave(map()) -> ok.
leave(#{<<"peer">> := PeerName, <<"lost">> := Lost}) ->
    lock(),
    Peer = binary_to_atom(PeerName, utf8),
    rabbit:is_booting() andalso mqctl_errors:fail("the broker is booting"),
    ask(Peer, rabbit, is_running, []) andalso
    lists:member(Peer, mqctl_versions:members_known_to(Peer)) orelse
    mqctl_errors:fail("`~s` is not running", [Peer]),

    case is_member_for(Peer) of
        true ->
            leave_cluster(Peer, Lost);
        false ->
            %% Either an interrupted run already removed the broker, or it's running alone and may
            %% have its own queues.
            rabbit:is_running() andalso refuse_for(rabbit_amqqueue:list()),
            ok = rabbit:stop()
    end,
    lower_expected_size(mqctl_versions:members_known_to(Peer)),
    set_data_aside().


%% A broker only reads this setting when it boots, and skips the queues and bindings of every import
%% while the cluster is smaller.
lower_expected_size(Brokers) ->
    [ ask(Broker,
          application,
          set_env,
          [rabbit, cluster_formation, lists:keyreplace(Key, 1, Formation, {Key, length(Brokers)})])
      || Broker <- Brokers,
         Formation <- [ask(Broker, application, get_env, [rabbit, cluster_formation, []])],
         {target_cluster_size_hint = Key, Expected} <- Formation,
         Expected > length(Brokers) ].


leave_cluster(Peer, Announced) ->
    Lost = Announced ++ empty_subscriptions(),
    refuse_for(queues_held_here(Peer, Lost)),
    leave_stream_coordinator(Peer),
    ok = rabbit:stop(),

    %% A client may have declared a queue since the first check.
    New = queues_held_here(Peer, Lost),
    New =/= [] andalso rabbit:start(),
    refuse_for(New),

    Result = mqctl_errors:tolerate(fun() -> mqctl_versions:forget(node(), Peer) end),
    is_member_for(Peer) andalso
    mqctl_errors:fail("the cluster did not forget the broker: ~ts", [mqctl_errors:cause(Result)]).


%% Clients declare these queues whenever they connect, so no plan can list them all.
empty_subscriptions() ->
    [ mqctl_queues:names(Queue)
      || rabbit:is_running(),
         Queue <- mqctl_queues:shared(),
         amqqueue:is_auto_delete(Queue),
         amqqueue:qnode(Queue) =:= node(),
         #{consumers := Consumers} = Counts <- [mqctl_queues:counts(Queue)],
         Consumers > 0,
         mqctl_queues:total(Counts) =:= 0 ].


is_member_for(Peer) ->
    lists:member(node(), mqctl_versions:members_known_to(Peer)).


%% Asks the peer, because this broker may have stopped. `list` leaves out the classic queues of
%% stopped brokers.
queues_held_here(Peer, Lost) ->
    Down = [ Queue
             || Vhost <- ask(Peer, rabbit_vhost, list_names, []),
                Queue <- ask(Peer, rabbit_amqqueue, list_down, [Vhost]) ],
    [ Queue
      || Queue <- mqctl_queues:by_name(Down ++ ask(Peer, rabbit_amqqueue, list, [])),
         is_held_here(Queue, Lost) ].


is_held_here(Queue, Lost) ->
    case mqctl_queues:type(Queue) of
        Replicated when Replicated =:= quorum; Replicated =:= stream ->
            lists:member(node(), mqctl_versions:member_brokers(Queue));
        _ ->
            not is_pid(amqqueue:get_exclusive_owner(Queue)) andalso
            amqqueue:qnode(Queue) =:= node() andalso
            not lists:member(mqctl_queues:names(Queue), Lost)
    end.


refuse_for([]) ->
    ok;
refuse_for([First | _] = Queues) ->
    mqctl_errors:fail("some queues still need this broker (~b in total), such as `~ts`",
                      [length(Queues), mqctl_queues:title(First)]).


%% The coordinator is a separate Raft cluster, which may need this broker's vote for the change.
leave_stream_coordinator(Peer) ->
    Id = rabbit_stream_coordinator,
    case is_pid(whereis(Id)) orelse is_pid(ask(Peer, erlang, whereis, [Id])) of
        true ->
            {ok, _, Leader} = ra:members({Id, Peer}),
            Leader =:= {Id, node()} andalso ra:transfer_leadership(Leader, {Id, Peer}),
            Remove = fun() ->
                             case ra:remove_member({Id, Peer}, {Id, node()}) of
                                 {error, not_member} -> ok;
                                 Result -> Result
                             end
                     end,
            mqctl_errors:retry(Remove, 40);
        false ->
            ok
    end.


%% A forgotten broker can't boot from its old data. With that out of the way, a later pod on this
%% volume joins as a new broker.
set_data_aside() ->
    application:stop(ra),
    Prefix = "mqctl-removed-" ++ integer_to_list(erlang:system_time(second)) ++ "-",
    [ ok = file:rename(Path,
                       filename:join(filename:dirname(Path), Prefix ++ filename:basename(Path)))
      || Path <- [mqctl_versions:data_dir(),
                  rabbit_feature_flags:enabled_feature_flags_list_file()],
         filelib:is_file(Path) ],
    ok.


ask(Peer, Module, Function, Arguments) ->
    erpc:call(Peer, Module, Function, Arguments, 60000).
