%% When a queue will lose messages to expiry. RabbitMQ has no API for that, so this reads the
%% queue's state. Times are Unix milliseconds, and `null` means never.
-module(mqctl_expiry).

-export([first_message/1, without_timer/1, last_use/1]).

-type queue() :: tuple().


%% Only the message at the head of a queue can expire. This covers its own `expiration` as well as
%% the queue's `message-ttl`.
-spec first_message(queue()) -> integer() | null.
first_message(Queue) ->
    first_expiry(mqctl_queues:type(Queue), amqqueue:get_pid(Queue)).


first_expiry(classic, Pid) ->
    case state_fields(q, Pid, [ttl_timer_ref, ttl_timer_expiry]) of
        [undefined, Last] when Last =:= undefined; is_integer(Last) -> null;
        [compound, Microseconds] when is_integer(Microseconds) -> time(Microseconds div 1000);
        _ -> unknown()
    end;
first_expiry(quorum, Server) ->
    case query(Server, {rabbit_fifo, query_peek, [1]}) of
        {ok, Message} -> time(rabbit_fifo:get_header(expiry, rabbit_fifo:get_msg_header(Message)));
        {error, no_message_at_pos} -> null;
        _ -> unknown()
    end;
first_expiry(stream, _Writer) ->
    null.


%% The classic queues whose first message is known not to expire. For many queues, this is much
%% faster than `first_message`.
-spec without_timer([queue()]) -> [pid()].
without_timer(Queues) ->
    Rows = lists:zip(lists:map(fun amqqueue:get_type/1, Queues),
                     lists:map(fun amqqueue:get_pid/1, Queues)),
    Pids = mqctl_columns:match(Rows, {{rabbit_classic_queue, '$1'}, [{is_pid, '$1'}], ['$1']}),
    Hosts = lists:map(fun erlang:node/1, Pids),
    lists:append([ without_timer(Broker, mqctl_columns:filter(Pids, Hosts, Broker, []))
                   || Broker <- lists:usort(Hosts) ]).


without_timer(Broker, Pids) ->
    Read = {gen_server2, with_state, [scalar_reader(Broker)]},
    {[{_, First} | _] = States, _Failures} =
        erpc:call(Broker, delegate, invoke, [Pids, Read], 20000),
    is_tuple(First) andalso element(1, First) =:= q orelse unknown(),

    [Timer] = mqctl_records:declared_positions(Broker, q, tuple_size(First), [ttl_timer_ref]),
    HasNone = {'=:=', {element, Timer, '$2'}, undefined},
    mqctl_columns:match(States, {{'$1', '$2'}, [HasNone], ['$1']}).


%% When a queue's `expires` countdown started. Before RabbitMQ 4.3.7, a classic queue doesn't record
%% that, and starts over on every boot.
-spec last_use(queue()) -> integer() | null.
last_use(Queue) ->
    case {mqctl_queues:type(Queue), amqqueue:get_pid(Queue)} of
        {classic, Pid} ->
            case state_fields(q, Pid, [idle_since]) of
                [absent] -> null;
                [Time] -> time(Time)
            end;
        {quorum, Server} -> time(hd(state_fields(rabbit_fifo, Server, [last_active])));
        {stream, _Writer} -> null
    end.


%% No counter that could have taken a timestamp's place gets this large.
time(undefined) -> null;
time(Milliseconds) when is_integer(Milliseconds), Milliseconds > 1.0e12 -> Milliseconds;
time(_Other) -> unknown().


state_fields(Tag, Process, Names) ->
    {Broker, State} = scalars_of(Process),
    is_tuple(State) andalso element(1, State) =:= Tag orelse unknown(),
    [ case Position of
          absent -> absent;
          _ -> element(Position, State)
      end || Position <- mqctl_records:declared_positions(Broker, Tag, tuple_size(State), Names) ].


scalars_of({_Name, Broker} = Server) -> {Broker, query(Server, scalar_reader(Broker))};
scalars_of(Pid) -> {node(Pid), gen_server2:with_state(Pid, scalar_reader(node(Pid)))}.


%% A fun that copies a state's atoms and integers, and has `compound` for the rest. A fun literal
%% would drag all of the interpreter's modules onto the queue's heap, and wouldn't run on a broker
%% with another version of Erlang.
scalar_reader(Broker) ->
    Key = {mqctl_scalar_reader, Broker},
    get(Key) =:= undefined andalso put(Key, make_scalar_reader(Broker)),
    get(Key).


make_scalar_reader(Broker) ->
    Source = "fun(State) when is_tuple(State) ->"
             "      Clauses = [{'$1', [{Test, '$1'}], ['$1']} || Test <- [is_atom, is_integer]],"
             "      Scalars = ets:match_spec_compile(Clauses ++ [{'_', [], [compound]}]),"
             "      list_to_tuple(ets:match_spec_run(tuple_to_list(State), Scalars));"
             "   (_Other) -> compound "
             "end.",
    {ok, Tokens, _} = erl_scan:string(Source),
    {ok, [Expression]} = erl_parse:parse_exprs(Tokens),
    {value, Reader, _} = erpc:call(Broker, erl_eval, expr, [Expression, []], 5000),
    Reader.


query(Server, Function) ->
    {ok, {_, Answer}, _} = ra:local_query(Server, Function),
    Answer.


unknown() ->
    mqctl_errors:unknown_layout("a queue's state", []).
