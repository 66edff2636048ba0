%% Moves messages between the queues of a virtual host, in batches: take, deliver, wait for the
%% confirms, acknowledge.
-module(mqctl_move).

-export([move/1]).


%% Moves up to `limit` messages to the queue `to`. If that is `null`, each message goes back to its
%% origin, which must be in `origins`. Stops starting new batches after three seconds, so that mqctl
%% can show progress. `obstacle` says why the next message can't be moved. Pass the returned
%% `memoryBaseline` to the next call.
-spec move(map()) -> map().
move(#{<<"queue">> := Names, <<"to">> := To, <<"limit">> := Limit} = Input) ->
    mqctl_message:require_known(),
    Destination =
        case To of
            null ->
                {origins, mqctl_origins:trusted(maps:get(<<"origins">>, Input),
                                                mqctl_messages:lookup(Names))};
            _ -> mqctl_text:to_bytes(To)
        end,
    lock(Names, 120),

    Job = #{
            names => Names,
            destination => Destination,
            limit => Limit,
            deadline => erlang:monotonic_time(millisecond) + 3000
           },
    Start = #{
              moved => 0,
              obstacle => null,
              memory => mqctl_memory:start(maps:get(<<"memoryBaseline">>, Input, null))
             },
    #{moved := Moved, obstacle := Obstacle, memory := Memory} =
        batches(Job, Start, mqctl_queue_client:new()),
    #{
      moved => Moved,
      obstacle => Obstacle,
      left => mqctl_messages:depth(mqctl_messages:lookup(Names)),
      memoryBaseline => mqctl_memory:baseline(Memory)
     }.


%% A killed mqctl's last call may still be running, and concurrent calls would reorder messages. The
%% lock is released when its process exits.
lock(_Names, 0) ->
    mqctl_errors:fail("another process is already moving messages from this queue");
lock(Names, Attempts) ->
    case global:set_lock({{mqctl_move, Names}, self()}, [node()], 0) of
        true ->
            ok;
        false ->
            timer:sleep(250),
            lock(Names, Attempts - 1)
    end.


batches(#{limit := Limit}, #{moved := Limit} = Progress, _Client) ->
    Progress;
batches(#{names := Names, destination := Destination, limit := Limit, deadline := Deadline} = Job,
        Progress,
        Client) ->
    %% This process holds no messages between batches.
    mqctl_limits:safe_point(),

    #{moved := Moved, memory := Memory} = Progress,
    Source = mqctl_messages:lookup(Names),
    case {[ Alarm || {{resource_limit, _, _}, _} = Alarm <- rabbit_alarm:get_alarms() ],
          mqctl_messages:depth(Source)} of
        {[_ | _], _} ->
            Progress#{obstacle := obstacle(alarm, name(Source))};
        {_, null} ->
            Progress#{obstacle := obstacle(silent, name(Source))};
        {_, #{ready := 0}} ->
            Progress;
        {_, #{ready := Ready} = Depth} ->
            {Batch, Next} =
                batch(Source, Destination, lists:min([Limit - Moved, Ready, 1000]), Depth, Client),
            #{moved := Count, obstacle := Obstacle, targets := Targets, sizes := Sizes} = Batch,
            After = #{
                      moved => Moved + Count,
                      obstacle => Obstacle,
                      memory => mqctl_memory:release(Source, Targets, Sizes, Memory)
                     },

            case Obstacle =:= null andalso erlang:monotonic_time(millisecond) < Deadline of
                true -> batches(Job, After, Next);
                false -> After
            end
    end.


batch(Source, Destination, MaxCount, Depth, Client) ->
    case preview(mqctl_queues:type(Source), Source, Destination, MaxCount) of
        {0, Obstacle} ->
            {empty_batch(Obstacle), Client};
        {Count, _} ->
            {Taken, Holding} = mqctl_queue_client:take(Source, share(Count, Depth), Client),
            transfer(Source, Destination, Taken, Holding)
    end.


empty_batch(Obstacle) ->
    #{moved => 0, obstacle => Obstacle, targets => [], sizes => []}.


%% Other consumers keep taking their share. A full batch would wait for messages that never arrive,
%% or get larger ones than the preview saw.
share(Count, #{consumers := 0}) -> Count;
share(Count, #{ready := Ready, consumers := Consumers}) ->
    max(1, min(Count div 2, Ready div (1 + Consumers))).


%% Returns how many messages to take. A quorum queue must not deliver more than a batch holds, or a
%% message that can't be moved. See `give_back`.
preview(Type, Source, Destination, MaxCount) ->
    case {Type, is_tuple(Destination) orelse target(Source, Destination)} of
        {_, {obstacle, Obstacle}} ->
            {0, Obstacle};
        {classic, _} ->
            {MaxCount, null};
        {quorum, {_Queue, unlimited, unlimited}} ->
            {mqctl_queue_client:batch_size(Source, MaxCount), null};
        {quorum, _} ->
            %% The time to read a message grows with its position.
            Messages = mqctl_queue_client:read_at(
                         Source,
                         lists:seq(1, mqctl_queue_client:batch_size(Source, min(MaxCount, 100)))),
            {Routed, Obstacle} =
                route(Source, Destination, lists:seq(1, length(Messages)), Messages),
            {length(Routed), Obstacle}
    end.


transfer(Source, _Destination, [], Client) ->
    case mqctl_messages:depth(Source) of
        #{ready := 0} -> {empty_batch(null), Client};
        _ -> {empty_batch(obstacle(withheld, name(Source))), Client}
    end;
transfer(Source, Destination, Taken, Client) ->
    {Ids, Messages} = lists:unzip(Taken),
    {Routed, Obstacle} = route(Source, Destination, Ids, Messages),
    {Confirmed, Delivered} =
        mqctl_queue_client:deliver(keep_persistent(mqctl_queues:type(Source), Routed), Client),
    Settled = mqctl_queue_client:settle(Source, complete, Confirmed, Delivered),

    Unmoved = Ids -- Confirmed,
    Next = give_back(mqctl_queues:type(Source),
                     Source,
                     [ lists:keyfind(Id, 1, Taken) || Id <- Unmoved ],
                     Settled),

    {_, Targets, _} = lists:unzip3(Routed),
    Sizes = lists:map(fun erlang:external_size/1, Messages),
    Batch =
        #{
          moved => length(Confirmed),
          obstacle => Obstacle,
          targets => lists:usort(Targets),
          sizes => Sizes
         },
    case [ Queue || Id <- Unmoved, {_, Queue, _} <- [lists:keyfind(Id, 1, Routed)] ] of
        [] -> {Batch, Next};
        [Target | _] -> {Batch#{obstacle := obstacle(unconfirmed, name(Target))}, Next}
    end.


%% A quorum queue keeps every message across a restart, but a classic queue only the persistent
%% ones.
keep_persistent(classic, Routed) ->
    Routed;
keep_persistent(quorum, Routed) ->
    {Ids, Queues, Messages} = lists:unzip3(Routed),
    case lists:member(rabbit_classic_queue, lists:map(fun amqqueue:get_type/1, Queues)) of
        true -> lists:zip3(Ids, Queues, mqctl_message:persistent(Messages));
        false -> Routed
    end.


give_back(_Type, _Source, [], Client) ->
    Client;
give_back(classic, Source, Taken, Client) ->
    mqctl_queue_client:settle(Source, requeue, [ Id || {Id, _} <- Taken ], Client);
%% Requeuing counts against the delivery limit and can delete the message, so append a copy to the
%% queue instead. A second client sends it, so that a late confirm from the target isn't mistaken
%% for the copy's.
give_back(quorum, Source, Taken, Client) ->
    Copies = [ {Id, Source, Message} || {Id, Message} <- Taken ],
    {Copied, _} =
        mqctl_queue_client:run(fun(Other) -> mqctl_queue_client:deliver(Copies, Other) end),

    Settled = mqctl_queue_client:settle(Source, complete, Copied, Client),
    mqctl_queue_client:settle(Source, requeue, [ Id || {Id, _} <- Taken ] -- Copied, Settled).


%% Returns the deliveries up to the first message that can't be moved, and what is blocking it.
route(Source, Destination, Ids, Messages) ->
    {Names, Addressed} =
        case Destination of
            {origins, Trusted} ->
                {Claimed, Restored} = lists:unzip(mqctl_message:to_origins(Messages)),
                {mqctl_origins:check(Claimed, mqctl_message:exchanges(Messages), Trusted),
                 Restored};
            _ ->
                {lists:duplicate(length(Ids), Destination), Messages}
        end,
    Published = mqctl_message:as_published(Addressed),
    Targets = [ {Name, if_safe(Destination, target(Source, Name))} || Name <- lists:usort(Names) ],

    %% Counting each message takes longer than moving it, so that's only done near a limit. Every
    %% number is less than `unlimited`.
    MaxBytes = 2 * erlang:external_size(Published),
    Roomy = maps:from_list([ {Name, Queue}
                             || {Name, {Queue, Length, Bytes}} <- Targets,
                                Length >= length(Ids),
                                Bytes >= MaxBytes ]),
    case map_size(Roomy) =:= length(Targets) of
        true ->
            Queues = lists:zipwith(fun maps:get/2, Names, lists:duplicate(length(Names), Roomy)),
            {lists:zip3(Ids, Queues, Published), null};
        false ->
            admit(lists:zip3(Ids, Names, Published), maps:from_list(Targets), [])
    end.


%% A full queue with the default `overflow` would confirm a message, and drop its oldest one.
admit([], _Targets, Admitted) ->
    {lists:reverse(Admitted), null};
admit([{Id, Name, Message} | Rest], Targets, Admitted) ->
    case maps:get(Name, Targets) of
        {obstacle, Obstacle} ->
            {lists:reverse(Admitted), Obstacle};
        {Queue, Length, Bytes} ->
            case {room(Length, 1), room(Bytes, mqctl_message:bytes(Message))} of
                {LengthLeft, BytesLeft} when LengthLeft < 0; BytesLeft < 0 ->
                    {lists:reverse(Admitted), obstacle(full, Name)};
                {LengthLeft, BytesLeft} ->
                    admit(Rest,
                          Targets#{Name := {Queue, LengthLeft, BytesLeft}},
                          [{Id, Queue, Message} | Admitted])
            end
    end.


%% Returns the named queue with its remaining capacity in messages and bytes.
target(Source, none) ->
    {obstacle, obstacle(noOrigin, name(Source))};
target(Source, {forged, Name}) ->
    case target(Source, Name) of
        {obstacle, #{cause := Cause}} =
            Obstacle when Cause =:= missing; Cause =:= noOrigin -> Obstacle;
        _ -> {obstacle, obstacle(forged, Name)}
    end;
target(Source, Name) ->
    case Name =/= name(Source) andalso
         rabbit_amqqueue:lookup(setelement(4, amqqueue:get_name(Source), Name)) of
        false -> target(Source, none);
        {ok, Queue} -> with_room(Queue, mqctl_queues:type(Queue));
        _ -> {obstacle, obstacle(missing, Name)}
    end.


%% The plan lists the risks of an explicit target, but the user hasn't accepted any risks for an
%% origin.
if_safe({origins, _}, {Queue, _Length, _Bytes} = Target) ->
    Settings = mqctl_queues:settings(Queue),
    DeletesExpired = is_map_key(<<"message-ttl">>, Settings) andalso
        not is_map_key(<<"dead-letter-exchange">>, Settings),
    case DeletesExpired orelse mqctl_messages:is_temporary(Queue) of
        true -> {obstacle, obstacle(transient, name(Queue))};
        false -> Target
    end;
if_safe(_Destination, Target) ->
    Target.


with_room(Queue, Type) when Type =:= classic; Type =:= quorum ->
    case mqctl_messages:depth(Queue) of
        #{length := Length, bytes := Bytes} ->
            MaxLength = mqctl_messages:setting(Queue, <<"max-length">>),
            MaxBytes = mqctl_messages:setting(Queue, <<"max-length-bytes">>),
            {Queue, room(MaxLength, Length), room(MaxBytes, Bytes)};
        null ->
            {obstacle, obstacle(silent, name(Queue))}
    end;
with_room(Queue, _Type) ->
    {obstacle, obstacle(unsupported, name(Queue))}.


room(Limit, Used) when is_integer(Limit) -> Limit - Used;
room(_None, _Used) -> unlimited.


obstacle(Cause, Name) ->
    #{cause => Cause, queue => mqctl_text:from_bytes(Name)}.


name(Queue) ->
    element(4, amqqueue:get_name(Queue)).
