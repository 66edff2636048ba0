%% Counts, reads and deletes the messages in one queue.
-module(mqctl_messages).

-export([find/1, peek/1, purge/1, lookup/1, depth/1, setting/2, is_temporary/1]).

-type queue() :: tuple().


%% Describes the queues with these names, in any virtual host. If one is missing, also returns all
%% queue names for suggestions.
-spec find(map()) -> map().
find(#{<<"names">> := Names}) ->
    Wanted = [ mqctl_text:to_bytes(Name) || Name <- Names ],
    Queues = mqctl_queues:all(),
    Found = [ Queue
              || Queue <- Queues, lists:member(element(4, amqqueue:get_name(Queue)), Wanted) ],

    Known =
        case Names -- [ lists:last(mqctl_queues:names(Queue)) || Queue <- Found ] of
            [] -> Found;
            _Missing -> Queues
        end,
    #{
      queues => [ describe(Queue) || Queue <- Found ],
      names => [ mqctl_queues:names(Queue) || Queue <- Known ]
     }.


describe(Queue) ->
    [Vhost, Name] = mqctl_queues:names(Queue),
    #{
      vhost => Vhost,
      name => Name,
      type => mqctl_queues:type(Queue),
      leader => mqctl_errors:or_null(fun() -> amqqueue:qnode(Queue) end),
      isTemporary => is_temporary(Queue),
      maxLength => setting(Queue, <<"max-length">>),
      maxBytes => setting(Queue, <<"max-length-bytes">>),
      messageTtl => setting(Queue, <<"message-ttl">>),
      hasDeadLetterExchange => setting(Queue, <<"dead-letter-exchange">>) =/= null,
      depth => depth(Queue)
     }.


-spec is_temporary(queue()) -> boolean().
is_temporary(Queue) ->
    amqqueue:get_exclusive_owner(Queue) =/= none orelse amqqueue:is_auto_delete(Queue) orelse
    not amqqueue:is_durable(Queue) orelse setting(Queue, <<"expires">>) =/= null.


%% The lowest value among the argument and the policies.
-spec setting(queue(), binary()) -> integer() | binary() | null.
setting(Queue, Key) ->
    maps:get(Key, mqctl_queues:settings(Queue), null).


%% The queue's counts, plus the `length` and `bytes` that its limits apply to. Returns `null` if it
%% doesn't respond.
-spec depth(queue()) -> map() | null.
depth(Queue) ->
    mqctl_errors:or_null(fun() -> depth(mqctl_queues:type(Queue), Queue) end).


depth(classic, Queue) ->
    #{ready := Ready} = Counts = mqctl_queues:counts(Queue),
    [{_, Bytes}] = rabbit_amqqueue:info(Queue, [message_bytes_ready]),
    Counts#{length => Ready, bytes => Bytes};
depth(quorum, Queue) ->
    #{ready := Ready} = Counts = mqctl_queues:counts(Queue),
    {ok, {_, Overview}, _} = ra:local_query(amqqueue:get_pid(Queue), fun rabbit_fifo:overview/1),
    Counts#{
      length => Ready + maps:get(num_delayed_messages, Overview, 0),
      bytes => maps:get(enqueue_message_bytes, Overview)
     }.


-spec lookup(map()) -> queue().
lookup(#{<<"vhost">> := Vhost, <<"name">> := Name}) ->
    case rabbit_amqqueue:lookup(rabbit_misc:r(mqctl_text:to_bytes(Vhost),
                                              queue,
                                              mqctl_text:to_bytes(Name))) of
        {ok, Queue} -> Queue;
        _ -> mqctl_errors:fail("the queue no longer exists")
    end.


%% Returns the first ready messages. Reads one at a time, because each can be many megabytes.
-spec peek(map()) -> [map()].
peek(#{
       <<"queue">> := Names,
       <<"limit">> := Limit,
       <<"bodyBytes">> := BodyBytes,
       <<"headerBytes">> := HeaderBytes
      }) ->
    mqctl_message:require_known(),
    Queue = lookup(Names),
    Describe = fun(Message) -> mqctl_message:describe(Message, BodyBytes, HeaderBytes) end,

    Read =
        fun(Position, {Client, Tally, Room}) when Room > 0 ->
                {Described, Bytes, Next} =
                    read(mqctl_queues:type(Queue), Queue, Position, Describe, Client),
                {Described, {Next, mqctl_memory:release(Queue, [], [Bytes], Tally), Room - Bytes}};
           (_Position, Full) ->
                {[], Full}
        end,
    Start = {mqctl_queue_client:new(),
             mqctl_memory:start(null),
             bytes_to_peek(mqctl_queues:type(Queue), rabbit_misc:version())},
    {Found, {Holding, _, _}} = lists:mapfoldl(Read, Start, lists:seq(1, Limit)),

    {Ids, Messages} = lists:unzip(lists:append(Found)),
    mqctl_queue_client:settle(Queue, requeue, [ Id || Id <- Ids, Id =/= undelivered ], Holding),
    Messages.


%% Returns the message's description in a list (empty if there is no message), and its size.
read(quorum, Queue, Position, Describe, Client) ->
    Messages = mqctl_queue_client:read_at(Queue, [Position]),
    {[ {undelivered, Describe(Message)} || Message <- Messages ],
     erlang:external_size(Messages),
     Client};
%% The only way to see a message in a classic queue is to have it delivered. That's safe: there is
%% no delivery limit, and a requeued message keeps its position, even if this process is killed.
read(classic, Queue, _Position, Describe, Client) ->
    {Taken, Holding} = mqctl_queue_client:take(Queue, 1, Client),
    {[ {Id, Describe(Message)} || {Id, Message} <- Taken ], erlang:external_size(Taken), Holding}.


%% A peek stops after the message that crosses this limit. In RabbitMQ 3, a classic queue loads all
%% requeued messages into memory. Otherwise, the limit is what a peek can comfortably read before
%% its timeout.
bytes_to_peek(classic, "3." ++ _) -> 12000000;
bytes_to_peek(_Type, _Version) -> 200000000.


%% Deletes all but the unacknowledged messages.
-spec purge(map()) -> map().
purge(#{<<"queue">> := Names}) ->
    Queue = lookup(Names),
    {ok, Count} = rabbit_amqqueue:purge(Queue),
    #{purged => Count, left => depth(Queue)}.
