%% Takes messages from queues and delivers them to queues, through the interface that RabbitMQ's
%% protocols use.
%%
%% A channel would need an exchange, which replaces the routing key, and copies a message to the
%% queues of its `CC` header.
-module(mqctl_queue_client).

-export([new/0, run/1, read_at/2, batch_size/2, take/3, deliver/2, settle/4]).

-type client() :: map().
-type queue() :: tuple().
-type message() :: tuple().


%% Only one client per process. When the process exits, the queues take back all unsettled messages.
-spec new() -> client().
new() ->
    #{
      queues => rabbit_queue_type:init(),
      tag => <<"mqctl">>,
      taken => [],
      confirmed => [],
      rejected => [],
      is_applied => false
     }.


%% Runs the fun with a second client, in a separate process.
-spec run(fun((client()) -> Result)) -> Result.
run(Work) ->
    {_, Monitor} = spawn_monitor(
                     fun() -> exit({shutdown, mqctl_errors:attempt(fun() -> Work(new()) end)}) end),
    receive
        {'DOWN', Monitor, process, _, {shutdown, {ok, Result}}} -> Result;
        {'DOWN', Monitor, process, _, {shutdown, {failed, Error}}} ->
            mqctl_errors:fail("~ts", [Error]);
        {'DOWN', Monitor, process, _, Reason} -> error(Reason)
    end.


%% Reads ready messages from a quorum queue's log, which doesn't count as a delivery. Positions
%% start at 1.
-spec read_at(queue(), [pos_integer()]) -> [message()].
read_at(Queue, Positions) ->
    Leader = amqqueue:get_pid(Queue),
    [ Message
      || Position <- Positions,
         Message <- case ra:aux_command(Leader, {peek, Position}) of
                        {ok, {_Header, Found}} -> [Found];
                        {error, no_message_at_pos} -> []
                    end ].


%% The message that crosses this limit is still included, so a batch always holds at least one.
batch_bytes() ->
    2000000.


%% How many of a quorum queue's next messages fit in a batch, up to `Count`. Before RabbitMQ 4.3,
%% the queue only knows body sizes, and each message's headers can fill a 128 KB frame.
-spec batch_size(queue(), pos_integer()) -> pos_integer().
batch_size(Queue, Count) ->
    case rabbit_fifo:version() >= 8 of
        true -> halve_until_it_fits(Queue, Count);
        false -> halve_until_it_fits(Queue, min(Count, 250))
    end.


halve_until_it_fits(_Queue, 1) ->
    1;
halve_until_it_fits(Queue, Count) ->
    case bytes_of_next(Queue, Count) =< batch_bytes() of
        true -> Count;
        false -> halve_until_it_fits(Queue, Count div 2)
    end.


%% Asks the leader what a new consumer would get. Its state machine is a pure function, and a query
%% discards the new state, so nothing is delivered. Reading the messages instead would take longer
%% than moving them.
bytes_of_next(Queue, Count) ->
    Entry = #{
              index => 1 bsl 40,
              term => 1,
              system_time => os:system_time(millisecond),
              machine_version => rabbit_fifo:version()
             },
    Checkout =
        rabbit_fifo:make_checkout({<<"mqctl">>, self()}, {once, Count, simple_prefetch}, #{}),
    Query = fun(State) ->
                    #{checkout_message_bytes := Before} = rabbit_fifo:overview(State),
                    #{checkout_message_bytes := After} =
                        rabbit_fifo:overview(element(1, rabbit_fifo:apply(Entry, Checkout, State))),
                    After - Before
            end,
    case ra:local_query(amqqueue:get_pid(Queue), Query) of
        {ok, {_, Bytes}, _} when is_integer(Bytes) -> Bytes;
        _Unknown -> infinity
    end.


%% Returns up to `Count` messages with their IDs. A classic queue stops when the batch is full. A
%% quorum queue sends them all together, so check `batch_size` first, and settle them before the
%% next call.
-spec take(queue(), pos_integer(), client()) -> {[{integer(), message()}], client()}.
take(Queue, Count, Client) ->
    case mqctl_queues:type(Queue) of
        classic -> dequeue(Queue, Count, Client);
        quorum -> consume(Queue, Count, Client)
    end.


%% Doesn't use a consumer, because canceling it would delete an auto-delete queue.
dequeue(Queue, Count, #{queues := Queues, tag := Tag} = Client) ->
    Dequeue = fun(_, Room) when Room >= 0 ->
                      Reply = rabbit_queue_type:dequeue(Queue, false, none, Tag, Queues),
                      {Reply, Room - erlang:external_size(Reply)};
                 (_, Room) ->
                      {full, Room}
              end,
    {Replies, _Room} = lists:mapfoldl(Dequeue, batch_bytes(), lists:seq(1, Count)),
    case lists:keyfind(ok, 1, Replies) of
        {ok, _, _, Next} ->
            {[ {Id, Message} || {ok, _, {_, _, Id, _, Message}, _} <- Replies ],
             Client#{queues := Next}};
        false -> {[], Client}
    end.


%% The consumer is canceled before it settles, so it never gets a message that it would have to
%% requeue. RabbitMQ 3 reads `prefetch_count`, and RabbitMQ 4 reads `mode`.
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
    {ok, Canceled} = cancel(Queue, Tag, Served),
    {Taken, Client#{queues := Canceled, tag := Tag}}.


cancel(Queue, Tag, Queues) ->
    case erlang:function_exported(rabbit_queue_type, cancel, 3) of
        true ->
            rabbit_queue_type:cancel(Queue,
                                     #{consumer_tag => Tag, reason => cancel, user => <<"mqctl">>},
                                     Queues);
        false -> rabbit_queue_type:cancel(Queue, Tag, undefined, <<"mqctl">>, Queues)
    end.


%% Returns the IDs of the confirmed messages.
-spec deliver([{integer(), queue(), message()}], client()) -> {[integer()], client()}.
deliver(Deliveries, #{queues := Queues} = Client) ->
    {Actions, Sent} = lists:mapfoldl(deliverer(), Queues, Deliveries),
    Waiting = track(lists:append(Actions), Client#{queues := Sent}),

    Count = length(Deliveries),
    HasAll = fun(#{confirmed := Accepted, rejected := Rejected}) ->
                     length(Accepted) +
                     length(Rejected) >= Count
             end,
    #{confirmed := Confirmed, queues := Answered} = await(HasAll, 20, Waiting),
    {lists:sort(Confirmed), Client#{queues := Answered}}.


%% Returns a fun, because an interpreted function call per message would take longer than the
%% delivery. The second fun is for versions before 3.13.
deliverer() ->
    case erlang:function_exported(rabbit_queue_type, deliver, 4) of
        true ->
            fun({Id, Queue, Message}, Queues) ->
                    {ok, Next, Actions} =
                        rabbit_queue_type:deliver([Queue], Message, #{correlation => Id}, Queues),
                    {Actions, Next}
            end;
        false ->
            fun({Id, Queue, Message}, Queues) ->
                    {ok, Next, Actions} =
                        rabbit_queue_type:deliver(
                          [Queue], rabbit_basic:delivery(false, true, Message, Id), Queues),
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

    %% A classic queue doesn't reply, but handles requests in order.
    Waiting = Client#{
                queues := Sent,
                is_applied := mqctl_queues:type(Queue) =:= classic,
                settling => Name
               },
    case await(fun(#{is_applied := IsApplied}) -> IsApplied end, 20, Waiting) of
        #{is_applied := true, queues := Applied} -> Client#{queues := Applied};
        _ -> mqctl_errors:fail("the queue did not confirm an acknowledgment")
    end.


%% Handles queue events until the condition holds or time runs out.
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
        {{ok, Next, _}, {_, {applied, _}}, #{settling := Name}} ->
            Client#{queues := Next, is_applied := true};
        {{ok, Next, Actions}, _, _} -> track(Actions, Client#{queues := Next});
        _Deleted -> Client
    end;
%% Classic queues in RabbitMQ 3.10 reply like this until all feature flags are enabled.
handle({Answer, _, Pid} = Event,
       #{queues := Queues} = Client) when Answer =:= confirm; Answer =:= reject_publish ->
    handle({queue_event, rabbit_queue_type:find_name_from_pid(Pid, Queues), Event}, Client);
handle(_Other, Client) ->
    Client.


%% Since RabbitMQ 4.3, a rejection includes a reason before the IDs.
track(Actions, #{taken := Taken, confirmed := Confirmed, rejected := Rejected} = Client) ->
    Client#{
      taken := Taken ++
      [ {Id, Message} || {deliver, _, _, Messages} <- Actions, {_, _, Id, _, Message} <- Messages ],
      confirmed := lists:append([ Ids || {settled, _, Ids} <- Actions ]) ++ Confirmed,
      rejected := lists:append([ element(tuple_size(Action), Action)
                                 || Action <- Actions, element(1, Action) =:= rejected ]) ++
      Rejected
     }.
