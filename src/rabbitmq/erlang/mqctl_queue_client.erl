%% Takes messages from queues and delivers them to queues, through the interface that RabbitMQ's protocols use.
%%
%% A channel would need an exchange, which replaces the routing key, and copies a message to the queues of its `CC` header.
-module(mqctl_queue_client).

-export([run/1, read_at/2, take/3, deliver/2, settle/4]).

-type client() :: map().
-type queue() :: tuple().
-type message() :: tuple().


%% Runs the fun in a process of its own. That outlives a caller that is killed, and its end returns all unsettled messages.
-spec run(fun((client()) -> Result)) -> Result.
run(Work) ->
    Client = #{queues => rabbit_queue_type:init(), tag => <<"mqctl">>, taken => [], confirmed => [], rejected => [], is_applied => false},
    {_, Monitor} = spawn_monitor(fun() -> exit({shutdown, attempt(Work, Client)}) end),
    receive
        {'DOWN', Monitor, process, _, {shutdown, {ok, Result}}} -> Result;
        {'DOWN', Monitor, process, _, {shutdown, {failed, Sentence}}} -> mqctl_errors:fail("~ts", [Sentence]);
        {'DOWN', Monitor, process, _, Reason} -> error(Reason)
    end.


%% A crash would write messages to the log.
attempt(Work, Client) ->
    try
        {ok, Work(Client)}
    catch
        Class:Reason:Stack -> {failed, mqctl_errors:describe(Class, Reason, Stack)}
    end.


%% Reads ready messages from the log of a quorum queue, which is no delivery. The first position is 1.
-spec read_at(queue(), [pos_integer()]) -> [message()].
read_at(Queue, Positions) ->
    Leader = amqqueue:get_pid(Queue),
    [ Message
      || Position <- Positions,
         Message <- case ra:aux_command(Leader, {peek, Position}) of
                        {ok, {_Header, Found}} -> [Found];
                        {error, no_message_at_pos} -> []
                    end ].


%% Returns up to this many messages with their identifiers. Those of a quorum queue must be settled before the next call.
-spec take(queue(), pos_integer(), client()) -> {[{integer(), message()}], client()}.
take(Queue, Count, Client) ->
    case mqctl_queues:type(Queue) of
        classic -> dequeue(Queue, Count, Client);
        quorum -> consume(Queue, Count, Client)
    end.


%% The end of a consumer would delete an auto-delete queue.
dequeue(Queue, Count, #{queues := Queues, tag := Tag} = Client) ->
    Replies = [ rabbit_queue_type:dequeue(Queue, false, none, Tag, Queues) || _ <- lists:seq(1, Count) ],
    case lists:keyfind(ok, 1, Replies) of
        {ok, _, _, Next} -> {[ {Id, Message} || {ok, _, {_, _, Id, _, Message}, _} <- Replies ], Client#{queues := Next}};
        false -> {[], Client}
    end.


%% The consumer ends before it settles, so it never gets a message that it would have to return. RabbitMQ 3 reads
%% `prefetch_count`, and RabbitMQ 4 reads `mode`.
consume(Queue, Count, #{queues := Queues} = Client) ->
    Tag = <<"mqctl-", (integer_to_binary(erlang:unique_integer([positive])))/binary>>,
    Consumer = #{
                 consumer_tag => Tag,
                 prefetch_count => Count,
                 mode => {simple_prefetch, Count},
                 no_ack => false,
                 channel_pid => self(),
                 limiter_pid => none,
                 limiter_active => false,
                 exclusive_consume => false,
                 args => [],
                 ok_msg => undefined,
                 acting_user => <<"mqctl">>
                },
    [ok, Consuming | _] = tuple_to_list(rabbit_queue_type:consume(Queue, Consumer, Queues)),

    HasAll = fun(#{taken := SoFar}) -> length(SoFar) >= Count end,
    #{taken := Taken, queues := Served} = await(HasAll, 15, Client#{queues := Consuming}),
    {ok, Cancelled} = cancel(Queue, Tag, Served),
    {Taken, Client#{queues := Cancelled, tag := Tag}}.


cancel(Queue, Tag, Queues) ->
    case erlang:function_exported(rabbit_queue_type, cancel, 3) of
        true -> rabbit_queue_type:cancel(Queue, #{consumer_tag => Tag, reason => cancel, user => <<"mqctl">>}, Queues);
        false -> rabbit_queue_type:cancel(Queue, Tag, undefined, <<"mqctl">>, Queues)
    end.


%% Returns the identifiers of the messages that their queues have confirmed.
-spec deliver([{integer(), queue(), message()}], client()) -> {[integer()], client()}.
deliver(Deliveries, #{queues := Queues} = Client) ->
    {Actions, Sent} = lists:mapfoldl(deliverer(), Queues, Deliveries),
    Waiting = note(lists:append(Actions), Client#{queues := Sent}),

    Count = length(Deliveries),
    HasAll = fun(#{confirmed := Accepted, rejected := Rejected}) -> length(Accepted) + length(Rejected) >= Count end,
    #{confirmed := Confirmed, queues := Answered} = await(HasAll, 20, Waiting),
    {lists:sort(Confirmed), Client#{queues := Answered}}.


%% Returns a fun, because a call of a function for each message would take longer than its delivery. The second one is for
%% versions before 3.13.
deliverer() ->
    case erlang:function_exported(rabbit_queue_type, deliver, 4) of
        true ->
            fun({Id, Queue, Message}, Queues) ->
                    {ok, Next, Actions} = rabbit_queue_type:deliver([Queue], Message, #{correlation => Id}, Queues),
                    {Actions, Next}
            end;
        false ->
            fun({Id, Queue, Message}, Queues) ->
                    {ok, Next, Actions} = rabbit_queue_type:deliver([Queue], rabbit_basic:delivery(false, true, Message, Id), Queues),
                    {Actions, Next}
            end
    end.


%% `complete` deletes the messages, and `requeue` returns them.
-spec settle(queue(), complete | requeue, [integer()], client()) -> client().
settle(_Queue, _Outcome, [], Client) ->
    Client;
settle(Queue, Outcome, Ids, #{queues := Queues, tag := Tag} = Client) ->
    Name = amqqueue:get_name(Queue),
    {ok, Sent, _} = rabbit_queue_type:settle(Name, Outcome, Tag, Ids, Queues),

    %% A classic queue sends no answer, and handles requests in their order.
    Waiting = Client#{queues := Sent, is_applied := mqctl_queues:type(Queue) =:= classic, settling => Name},
    case await(fun(#{is_applied := IsApplied}) -> IsApplied end, 20, Waiting) of
        #{is_applied := true, queues := Applied} -> Client#{queues := Applied};
        _ -> mqctl_errors:fail("the queue did not confirm an acknowledgement")
    end.


%% Handles the events of the queues until the condition holds, or the seconds have passed.
await(Condition, Seconds, Client) ->
    await_until(Condition, erlang:monotonic_time(millisecond) + Seconds * 1000, Client).


await_until(Condition, Deadline, Client) ->
    case Condition(Client) of
        true ->
            Client;
        false ->
            receive
                {'$gen_cast', Event} -> await_until(Condition, Deadline, handle(Event, Client))
            after
                max(0, Deadline - erlang:monotonic_time(millisecond)) ->
                    Client
            end
    end.


handle({queue_event, Name, Event}, #{queues := Queues} = Client) ->
    case {rabbit_queue_type:handle_event(Name, Event, Queues), Event, Client} of
        {{ok, Next, _}, {_, {applied, _}}, #{settling := Name}} -> Client#{queues := Next, is_applied := true};
        {{ok, Next, Actions}, _, _} -> note(Actions, Client#{queues := Next});
        _Deleted -> Client
    end;
%% The classic queues of RabbitMQ 3.10 answer like this until all feature flags are enabled.
handle({Answer, _, Pid} = Event, #{queues := Queues} = Client) when Answer =:= confirm; Answer =:= reject_publish ->
    handle({queue_event, rabbit_queue_type:find_name_from_pid(Pid, Queues), Event}, Client);
handle(_Other, Client) ->
    Client.


%% Since RabbitMQ 4.3, a rejection has its reason before the identifiers.
note(Actions, #{taken := Taken, confirmed := Confirmed, rejected := Rejected} = Client) ->
    Client#{
      taken := Taken ++ [ {Id, Message} || {deliver, _, _, Messages} <- Actions, {_, _, Id, _, Message} <- Messages ],
      confirmed := lists:append([ Ids || {settled, _, Ids} <- Actions ]) ++ Confirmed,
      rejected := lists:append([ element(tuple_size(Action), Action) || Action <- Actions, element(1, Action) =:= rejected ]) ++ Rejected
     }.
