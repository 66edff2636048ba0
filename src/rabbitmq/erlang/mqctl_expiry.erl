%% When a queue will lose messages to expiry. RabbitMQ has no API for that, so this reads the
%% queue's internal state, whose fields are in the same positions in all supported versions. Times
%% are Unix milliseconds, and `null` means never.
-module(mqctl_expiry).

-export([first_message/1, last_use/1]).

-type queue() :: tuple().


%% Only the message at the head of a queue can expire. This covers its own `expiration` as well as
%% the queue's `message-ttl`.
-spec first_message(queue()) -> integer() | null.
first_message(Queue) ->
    first_expiry(mqctl_queues:type(Queue), amqqueue:get_pid(Queue)).


first_expiry(classic, Pid) ->
    %% A fun literal here would drag all of the interpreter's modules onto the queue's heap.
    {ok, Tokens, _} =
        erl_scan:string("fun(State) -> {element(15, State), element(16, State)} end."),
    {ok, [Expression]} = erl_parse:parse_exprs(Tokens),
    {value, ReadTimer, _} = erl_eval:expr(Expression, erl_eval:new_bindings()),

    case gen_server2:with_state(Pid, ReadTimer) of
        {Timer, Microseconds} when Timer =/= undefined, is_integer(Microseconds) ->
            Microseconds div 1000;
        _ -> null
    end;
first_expiry(quorum, Server) ->
    case query(Server, {rabbit_fifo, query_peek, [1]}) of
        {ok, Message} ->
            time_or_null(rabbit_fifo:get_header(expiry, rabbit_fifo:get_msg_header(Message)));
        {error, no_message_at_pos} -> null
    end;
first_expiry(stream, _Writer) ->
    null.


%% When a quorum queue's `expires` countdown started. A classic queue starts over on every boot.
-spec last_use(queue()) -> integer() | null.
last_use(Queue) ->
    case mqctl_queues:type(Queue) of
        quorum -> time_or_null(query(amqqueue:get_pid(Queue), {erlang, element, [16]}));
        _ -> null
    end.


query(Server, Function) ->
    {ok, {_, Answer}, _} = ra:local_query(Server, Function),
    Answer.


time_or_null(Time) when is_integer(Time) -> Time;
time_or_null(_Undefined) -> null.
