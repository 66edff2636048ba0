%% Moves messages between the queues of a virtual host, in batches: take, deliver, wait for the confirms, acknowledge.
-module(mqctl_move).

-export([move/1]).


%% Moves up to `limit` messages to the queue `to`, or to their origins if that is `null`. Starts no batch after three seconds,
%% because the call goes on if mqctl is killed. `obstacle` says why the next message cannot move.
-spec move(map()) -> map().
move(#{<<"queue">> := Names, <<"to">> := To, <<"limit">> := Limit}) ->
    Destination =
        case To of
            null -> origin;
            _ -> mqctl_text:to_bytes(To)
        end,
    Work = fun(Client) ->
                   lock(Names, 120),
                   Deadline = erlang:monotonic_time(millisecond) + 3000,
                   batches(#{names => Names, destination => Destination, limit => Limit, deadline => Deadline}, 0, Client)
           end,
    {Moved, Obstacle} = mqctl_queue_client:run(Work),
    #{moved => Moved, obstacle => Obstacle, left => mqctl_messages:depth(mqctl_messages:lookup(Names))}.


%% The last call of a killed mqctl may still run, and two calls would mix the order. The lock ends with its process.
lock(_Names, 0) ->
    mqctl_errors:fail("another process moves the messages of this queue");
lock(Names, Attempts) ->
    case global:set_lock({{mqctl_move, Names}, self()}, [node()], 0) of
        true ->
            ok;
        false ->
            timer:sleep(250),
            lock(Names, Attempts - 1)
    end.


batches(#{limit := Limit}, Limit, _Client) ->
    {Limit, null};
batches(#{names := Names, destination := Destination, limit := Limit, deadline := Deadline} = Job, Moved, Client) ->
    Source = mqctl_messages:lookup(Names),
    case {[ Alarm || {{resource_limit, _, _}, _} = Alarm <- rabbit_alarm:get_alarms() ], mqctl_messages:depth(Source)} of
        {[_ | _], _} ->
            {Moved, obstacle(alarm, name(Source))};
        {_, null} ->
            {Moved, obstacle(silent, name(Source))};
        {_, #{ready := 0}} ->
            {Moved, null};
        {_, Depth} ->
            {Count, Obstacle, Next} = batch(Source, Destination, min(Limit - Moved, batch_size(Depth)), Client),
            case Obstacle =:= null andalso erlang:monotonic_time(millisecond) < Deadline of
                true -> batches(Job, Moved + Count, Next);
                false -> {Moved + Count, Obstacle}
            end
    end.


%% About 4 MB. Other consumers take their share meanwhile, and a batch would wait for the messages that it lacks.
batch_size(#{ready := Ready, bytes := Bytes, consumers := Consumers}) ->
    max(1, lists:min([1000, Ready div (1 + Consumers), 4000000 * Ready div (1 + Bytes)])).


batch(Source, Destination, Size, Client) ->
    case preview(Source, Destination, Size) of
        {0, Obstacle} ->
            {0, Obstacle, Client};
        {Count, _} ->
            {Taken, Holding} = mqctl_queue_client:take(Source, Count, Client),
            transfer(Source, Destination, Taken, Holding)
    end.


%% Returns how many messages to take. A quorum queue must not deliver one that cannot move: see `give_back`.
preview(Source, Destination, Size) ->
    case {mqctl_queues:type(Source), Destination =:= origin orelse target(Source, Destination)} of
        {_, {obstacle, Obstacle}} ->
            {0, Obstacle};
        {_, {_Queue, unlimited, unlimited}} ->
            {Size, null};
        {classic, _} ->
            {Size, null};
        {quorum, _} ->
            %% The time to read a message grows with its position.
            Messages = mqctl_queue_client:read_at(Source, lists:seq(1, min(Size, 200))),
            {Routed, Obstacle} = route(Source, Destination, lists:seq(1, length(Messages)), Messages),
            {length(Routed), Obstacle}
    end.


transfer(Source, _Destination, [], Client) ->
    case mqctl_messages:depth(Source) of
        #{ready := 0} -> {0, null, Client};
        _ -> {0, obstacle(withheld, name(Source)), Client}
    end;
transfer(Source, Destination, Taken, Client) ->
    {Ids, Messages} = lists:unzip(Taken),
    {Routed, Obstacle} = route(Source, Destination, Ids, mqctl_message:without_delivery_counts(Messages)),
    {Confirmed, Delivered} = mqctl_queue_client:deliver(Routed, Client),
    Settled = mqctl_queue_client:settle(Source, complete, Confirmed, Delivered),

    Unmoved = Ids -- Confirmed,
    Next = give_back(mqctl_queues:type(Source), Source, [ lists:keyfind(Id, 1, Taken) || Id <- Unmoved ], Settled),
    case [ Queue || Id <- Unmoved, {_, Queue, _} <- [lists:keyfind(Id, 1, Routed)] ] of
        [] -> {length(Confirmed), Obstacle, Next};
        [Target | _] -> {length(Confirmed), obstacle(unconfirmed, name(Target)), Next}
    end.


give_back(_Type, _Source, [], Client) ->
    Client;
give_back(classic, Source, Taken, Client) ->
    mqctl_queue_client:settle(Source, requeue, [ Id || {Id, _} <- Taken ], Client);
%% A return counts against the delivery limit, and can delete the message. So the queue gets a copy at its end. Another
%% client sends it, because a late confirm of the target must not pass for that of the copy.
give_back(quorum, Source, Taken, Client) ->
    Copies = [ {Id, Source, Message} || {Id, Message} <- Taken ],
    {Copied, _} = mqctl_queue_client:run(fun(Other) -> mqctl_queue_client:deliver(Copies, Other) end),

    Settled = mqctl_queue_client:settle(Source, complete, Copied, Client),
    mqctl_queue_client:settle(Source, requeue, [ Id || {Id, _} <- Taken ] -- Copied, Settled).


%% Returns the deliveries up to the first message that cannot move, and the obstacle of that one.
route(Source, Destination, Ids, Messages) ->
    {Names, Addressed} =
        case Destination of
            origin -> lists:unzip(mqctl_message:to_origins(Messages));
            _ -> {lists:duplicate(length(Ids), Destination), Messages}
        end,
    Targets = [ {Name, if_safe(Destination, target(Source, Name))} || Name <- lists:usort(Names) ],

    Unlimited = maps:from_list([ {Name, Queue} || {Name, {Queue, unlimited, unlimited}} <- Targets ]),
    case map_size(Unlimited) =:= length(Targets) of
        true ->
            Queues = lists:zipwith(fun maps:get/2, Names, lists:duplicate(length(Names), Unlimited)),
            {lists:zip3(Ids, Queues, Addressed), null};
        false ->
            admit(lists:zip3(Ids, Names, Addressed), maps:from_list(Targets), [])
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
                {LengthLeft, BytesLeft} when LengthLeft < 0; BytesLeft < 0 -> {lists:reverse(Admitted), obstacle(full, Name)};
                {LengthLeft, BytesLeft} -> admit(Rest, Targets#{Name := {Queue, LengthLeft, BytesLeft}}, [{Id, Queue, Message} | Admitted])
            end
    end.


%% Returns the queue of this name with its room in messages and in bytes.
target(Source, none) ->
    {obstacle, obstacle(noOrigin, name(Source))};
target(Source, Name) ->
    case Name =/= name(Source) andalso rabbit_amqqueue:lookup(setelement(4, amqqueue:get_name(Source), Name)) of
        false -> target(Source, none);
        {ok, Queue} -> with_room(Queue, mqctl_queues:type(Queue));
        _ -> {obstacle, obstacle(missing, Name)}
    end.


%% The plan names the risks of a given target. No one has agreed to those of an origin.
if_safe(origin, {Queue, _Length, _Bytes} = Target) ->
    Settings = mqctl_queues:settings(Queue),
    DeletesExpired = is_map_key(<<"message-ttl">>, Settings) andalso not is_map_key(<<"dead-letter-exchange">>, Settings),
    case DeletesExpired orelse mqctl_messages:is_temporary(Queue) of
        true -> {obstacle, obstacle(fleeting, name(Queue))};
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
