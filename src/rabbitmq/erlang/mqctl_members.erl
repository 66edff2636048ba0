%% Changes which brokers have members of quorum queues and streams, and removes a broker from its cluster. Each call can be
%% repeated.
-module(mqctl_members).

-export([place/1, leave/1, forget/1, join/1, restore_stream_coordinator/0, lock/0, ordinal/1]).


%% If mqctl is killed, a call goes on until its next safe point. The next call waits here until that has ended.
-spec lock() -> ok.
lock() ->
    global:set_lock({mqctl_membership, self()}, [node()]),
    mqctl_limits:safe_point().


%% Gives each quorum queue and stream one member on each of the first `size` brokers, and no other. With `onlyTooSmall`, it
%% changes only those that have fewer members than they were declared with. Fails as long as queues are left.
-spec place(map()) -> ok.
place(#{<<"size">> := Size, <<"onlyTooSmall">> := OnlyTooSmall, <<"seconds">> := Seconds}) ->
    lock(),
    Deadline = erlang:monotonic_time(second) + Seconds,
    Staying = lists:sort([ Broker || Broker <- mqctl_versions:members(), ordinal(Broker) < Size ]),
    length(Staying) =:= Size orelse mqctl_errors:fail("the cluster has ~b of ~b brokers", [length(Staying), Size]),

    Place = fun(Queue) ->
                    mqctl_limits:safe_point(),
                    {mqctl_queues:title(Queue), catch place_queue(Queue, Staying)}
            end,
    Errors = [ Place(Queue) || Queue <- misplaced(Staying, OnlyTooSmall), erlang:monotonic_time(second) < Deadline ],

    %% The record of a stream changes a moment after its members.
    catch mqctl_errors:retry(fun() -> misplaced(Staying, OnlyTooSmall) =:= [] andalso ok end, 8),
    case misplaced(Staying, OnlyTooSmall) of
        [] ->
            grow_stream_coordinator(Staying);
        [First | _] = Left ->
            Title = mqctl_queues:title(First),
            Cause = mqctl_errors:cause(proplists:get_value(Title, Errors, unfinished)),
            mqctl_errors:fail("the members of ~b queues are not in place, such as `~ts`: ~ts", [length(Left), Title, Cause])
    end.


%% The number at the end of a broker's pod.
-spec ordinal(node()) -> non_neg_integer().
ordinal(Broker) ->
    {match, [Digits]} = re:run(atom_to_list(Broker), "@[^.]*-([0-9]+)([.]|$)", [{capture, [1], list}]),
    list_to_integer(Digits).


misplaced(Staying, OnlyTooSmall) ->
    [ Queue
      || Queue <- mqctl_queues:shared(),
         mqctl_queues:type(Queue) =/= classic,
         Members <- [lists:usort(mqctl_versions:member_brokers(Queue))],
         Members =/= Staying,
         not OnlyTooSmall orelse length(Members) < min(mqctl_queues:declared_size(Queue), length(Staying)) ].


%% Each change waits until the members before it have the messages. RabbitMQ deletes a member even if it has the only copy.
%% And a stream elects a leader after each change: two new members are a majority that empties it (seen on 4.3.6).
%% A Raft cluster accepts one change of its members at a time, and none right after an election.
place_queue(Queue, Staying) ->
    Members = mqctl_versions:member_brokers(Queue),
    Add = fun(New) ->
                  await_copies(Queue, [ Broker || Broker <- Staying, Broker < New orelse lists:member(Broker, Members) ], Staying),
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
    HaveCopies = fun() ->
                         Positions = positions(Queue, Staying),
                         case [ Broker || Broker <- Brokers, maps:get(Broker, Positions, -2) < Goal ] of
                             [] -> ok;
                             Late -> {not_in_sync, Late}
                         end
                 end,
    mqctl_errors:retry(HaveCopies, 20).


%% How much of the queue its leader and each member that stays have.
positions(Outdated, Staying) ->
    {ok, Queue} = rabbit_amqqueue:lookup(amqqueue:get_name(Outdated)),
    case amqqueue:get_pid(Queue) of
        Writer when is_pid(Writer) ->
            maps:map(fun(_, {Offset, _}) -> Offset end, osiris_writer:query_replication_state(Writer));
        {Id, _} = Recorded ->
            Asked =
                case lists:member(node(), mqctl_versions:member_brokers(Queue)) of
                    true -> {Id, node()};
                    false -> Recorded
                end,
            {ok, Servers, {_, Leader}} = ra:members(Asked),
            maps:from_list([ {Broker, applied_index(Server)} || {_, Broker} = Server <- Servers, lists:member(Broker, [Leader | Staying]) ])
    end.


applied_index(Server) ->
    {ok, {{Index, _Term}, _}, _} = ra:local_query(Server, fun erlang:is_tuple/1, 5000),
    Index.


%% No stream runs without a majority of the coordinator, which looks for new brokers only once a minute.
grow_stream_coordinator(Staying) ->
    Id = rabbit_stream_coordinator,
    case [ {Id, Broker} || Broker <- Staying, is_pid(erpc:call(Broker, erlang, whereis, [Id], 20000)) ] of
        [] ->
            ok;
        [Coordinator | _] ->
            Grow = fun() ->
                           {ok, Servers, Leader} = ra:members(Coordinator),
                           case Staying -- [ Broker || {_, Broker} <- Servers ] of
                               [] ->
                                   ok;
                               _Missing ->
                                   ra:cast_aux_command(Leader, maybe_resize_coordinator_cluster),
                                   mqctl_errors:fail("the stream coordinator does not have a member on each broker")
                           end
                   end,
            mqctl_errors:retry(Grow, 120)
    end.


%% Starts this broker's member of the coordinator. One without data must leave first, because it has forgotten its votes.
-spec restore_stream_coordinator() -> ok.
restore_stream_coordinator() ->
    Id = rabbit_stream_coordinator,
    catch ra:restart_server(coordination, {Id, node()}),
    Others = [ {Id, Broker} || Broker <- mqctl_versions:running_members(), is_pid(ask(Broker, erlang, whereis, [Id])) ],
    case is_pid(whereis(Id)) of
        true ->
            ok;
        false when Others =:= [] ->
            mqctl_versions:members() =:= [node()] orelse mqctl_errors:fail("no other broker runs the stream coordinator"),
            mqctl_streams:replace_coordinator();
        false ->
            leave_stream_coordinator(element(2, hd(Others))),
            grow_stream_coordinator([node() | [ Broker || {_, Broker} <- Others ]])
    end.


%% Removes a broker that does not run from the cluster, with its classic queues and its members of quorum queues.
-spec forget(map()) -> ok.
forget(#{<<"broker">> := Name}) ->
    lock(),
    Broker = binary_to_atom(Name, utf8),
    (catch erpc:call(Broker, rabbit, is_running, [], 5000)) =:= true andalso mqctl_errors:fail("~s still runs", [Broker]),

    %% The connection to a node that was switched off ends only after a minute.
    erlang:disconnect_node(Broker),
    mqctl_versions:uses_khepri() =:= true orelse keep_streams_led_by(Broker),
    IsMember = fun() -> lists:member(Broker, mqctl_versions:members()) end,
    Result = IsMember() andalso (catch mqctl_versions:forget(Broker, node())),
    IsMember() andalso mqctl_errors:fail("the cluster did not forget the broker: ~ts", [mqctl_errors:cause(Result)]),

    rabbit_quorum_queue:shrink_all(Broker),
    %% RabbitMQ 3.10 refuses this. Its coordinator starts the member again when the broker returns.
    [ catch delete_member(Queue, Broker, [])
      || Queue <- mqctl_queues:shared(), mqctl_queues:type(Queue) =:= stream, lists:member(Broker, mqctl_versions:member_brokers(Queue)) ],
    ok.


%% RabbitMQ 3.10 deletes a stream together with the broker that its record names as the leader, also while the other members
%% elect a new one. The record gets a process of this broker instead, until the coordinator writes the result of the election.
keep_streams_led_by(Broker) ->
    Redirect = fun(Name) ->
                       [ mnesia:write(rabbit_durable_queue, amqqueue:set_pid(Stream, self()), write)
                         || Stream <- mnesia:read(rabbit_durable_queue, Name, write),
                            (catch amqqueue:qnode(Stream)) =:= Broker,
                            mqctl_versions:member_brokers(Stream) =/= [Broker] ]
               end,
    [ {atomic, _} = mnesia:sync_transaction(Redirect, [amqqueue:get_name(Queue)])
      || Queue <- mqctl_versions:durable_queues(), mqctl_queues:type(Queue) =:= stream ].


%% Makes a broker that has started alone join the cluster of `peer`. Peer discovery does not, if the first pod is the new one.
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


%% Joining wipes the broker, and clients may have published to it while it ran alone. A queue that doesn't answer may
%% have messages too.
require_no_messages() ->
    IsEmpty = fun(#{ready := 0, unacked := 0}) -> true; (_Counts) -> false end,
    Filled = [ mqctl_queues:title(Queue) || Queue <- mqctl_queues:shared(), not IsEmpty(mqctl_queues:counts(Queue)) ],
    Filled =:= [] orelse mqctl_errors:fail("it has accepted messages while it ran alone; consume or purge them first: ~ts", [hd(Filled)]).


%% Stops this broker, makes the cluster of `peer` forget it, and renames its data folder. Fails, and the broker runs on, if it
%% has a member of a queue, or a classic queue that is not in `lost`.
%%
%% The Erlang VM runs until the end: with two brokers, the peer alone would have no majority to forget the other one.
-spec leave(map()) -> ok.
leave(#{<<"peer">> := PeerName, <<"lost">> := Lost}) ->
    lock(),
    Peer = binary_to_atom(PeerName, utf8),
    rabbit:is_booting() andalso mqctl_errors:fail("the broker is booting"),
    ask(Peer, rabbit, is_running, []) andalso lists:member(Peer, mqctl_versions:members_known_to(Peer)) orelse
    mqctl_errors:fail("~s does not run", [Peer]),

    case is_member_for(Peer) of
        true ->
            leave_cluster(Peer, Lost);
        false ->
            %% An interrupted run has forgotten the broker, or it runs alone and may have queues of its own.
            rabbit:is_running() andalso refuse_for(rabbit_amqqueue:list()),
            ok = rabbit:stop()
    end,
    set_data_aside().


leave_cluster(Peer, Lost) ->
    refuse_for(queues_held_here(Peer, Lost)),
    leave_stream_coordinator(Peer),
    ok = rabbit:stop(),

    %% A client may have declared a queue since the first check.
    New = queues_held_here(Peer, Lost),
    New =/= [] andalso rabbit:start(),
    refuse_for(New),

    Result = (catch mqctl_versions:forget(node(), Peer)),
    is_member_for(Peer) andalso mqctl_errors:fail("the cluster did not forget the broker: ~ts", [mqctl_errors:cause(Result)]).


is_member_for(Peer) ->
    lists:member(node(), mqctl_versions:members_known_to(Peer)).


%% Asks the peer, because this broker may have stopped. `list` leaves out the classic queues of stopped brokers.
queues_held_here(Peer, Lost) ->
    Down = [ Queue || Vhost <- ask(Peer, rabbit_vhost, list_names, []), Queue <- ask(Peer, rabbit_amqqueue, list_down, [Vhost]) ],
    [ Queue || Queue <- lists:ukeysort(2, Down ++ ask(Peer, rabbit_amqqueue, list, [])), is_held_here(Queue, Lost) ].


is_held_here(Queue, Lost) ->
    case mqctl_queues:type(Queue) of
        Replicated when Replicated =:= quorum; Replicated =:= stream ->
            lists:member(node(), mqctl_versions:member_brokers(Queue));
        _ ->
            not is_pid(amqqueue:get_exclusive_owner(Queue)) andalso amqqueue:qnode(Queue) =:= node() andalso
            not lists:member(mqctl_queues:names(Queue), Lost)
    end.


refuse_for([]) ->
    ok;
refuse_for([First | _] = Queues) ->
    mqctl_errors:fail("~b queues still need this broker, such as `~ts`", [length(Queues), mqctl_queues:title(First)]).


%% The coordinator is a Raft cluster of its own, which may need this broker for the change.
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


%% A forgotten broker cannot boot from its data. Without it, a later pod on this volume joins as a new broker.
set_data_aside() ->
    application:stop(ra),
    Prefix = "mqctl-removed-" ++ integer_to_list(erlang:system_time(second)) ++ "-",
    [ ok = file:rename(Path, filename:join(filename:dirname(Path), Prefix ++ filename:basename(Path)))
      || Path <- [mqctl_versions:data_folder(), rabbit_feature_flags:enabled_feature_flags_list_file()],
         filelib:is_file(Path) ],
    ok.


ask(Peer, Module, Function, Arguments) ->
    erpc:call(Peer, Module, Function, Arguments, 60000).
