%% Makes a broker free the messages that a peek or move has passed through it.
%%
%% RabbitMQ holds on to them for a while: as process garbage, in the quorum queue write-ahead log,
%% and (before 3.12) in classic queues. That's fine at client speeds, but a move is faster and would
%% trigger a memory alarm.
-module(mqctl_memory).

-export([start/1, release/4, baseline/1, headroom/0]).

-type queue() :: tuple().
-type tally() :: #{bytes := non_neg_integer(), baseline := non_neg_integer()}.


%% `Baseline` is the broker's memory use before the work began. It's `null` unless an earlier call
%% in the same move measured it.
-spec start(non_neg_integer() | null) -> tally().
start(null) -> start(resident_bytes());
start(Baseline) -> #{bytes => 0, baseline => Baseline}.


-spec baseline(tally()) -> non_neg_integer().
baseline(#{baseline := Baseline}) ->
    Baseline.


%% Call this with the sizes of the messages that were read from the source and confirmed by the
%% targets. The caller must have dropped its references to them.
-spec release(queue(), [queue()], [non_neg_integer()], tally()) -> tally().
release(Source, Targets, Sizes, #{bytes := Before, baseline := Baseline} = Tally) ->
    case Before + lists:sum(Sizes) of
        Bytes when Bytes < 8000000 ->
            Tally#{bytes := Bytes};
        _ ->
            erlang:garbage_collect(),
            [ write_out(mqctl_queues:type(Target), Target) || Target <- Targets ],
            [ collect_garbage(Queue) || Queue <- [Source | Targets] ],
            start(await_shrinking(lists:max(Sizes), Baseline))
    end.


%% Erlang caches freed blocks of more than 512 KB, and returns one per second to the kernel. If
%% waiting doesn't help, the memory is in use, and counts toward the baseline from now on.
await_shrinking(LargestMessage, Baseline) when LargestMessage < 512000 ->
    Baseline;
await_shrinking(_LargestMessage, Baseline) ->
    Limit = Baseline + allowance(Baseline),
    HasShrunk = fun() -> resident_bytes() < Limit andalso ok end,
    case mqctl_errors:tolerate(fun() -> mqctl_errors:retry(HasShrunk, 40) end) of
        ok -> Baseline;
        _ -> resident_bytes()
    end.


%% A large message leaves several copies in that cache, and the next message reuses them. Waiting
%% for them takes seconds, so it's only worth it if the cache keeps growing, or the broker is close
%% to its memory alarm.
allowance(Baseline) ->
    case vm_memory_monitor:get_memory_limit() of
        Alarm when is_integer(Alarm) -> max(32 bsl 20, min((Alarm - Baseline) div 3, 160 bsl 20));
        _ -> 160 bsl 20
    end.


%% The bytes that the broker can still take before its memory alarm goes off.
-spec headroom() -> integer().
headroom() ->
    case vm_memory_monitor:get_memory_limit() of
        Alarm when is_integer(Alarm) -> Alarm - resident_bytes();
        _NoAlarm -> 1 bsl 30
    end.


resident_bytes() ->
    {ok, Status} = prim_file:read_file("/proc/self/status"),
    {match, [Kilobytes]} = re:run(Status, "VmRSS:[^0-9]*([0-9]+)", [{capture, [1], binary}]),
    binary_to_integer(Kilobytes) * 1024.


write_out(quorum, Queue) ->
    Brokers = running_members(Queue),
    erpc:multicall(Brokers, ra_log_wal, force_roll_over, [ra_log_wal], 5000),
    erpc:multicall(Brokers, ra_log_segment_writer, await, [ra_log_segment_writer], 5000);
%% A queue only pages out when its target drops. The memory monitor resets the target within
%% seconds. RabbitMQ 4 doesn't have this function and doesn't need it.
write_out(classic, Queue) ->
    [ rabbit_amqqueue:set_ram_duration_target(amqqueue:get_pid(Queue), Seconds)
      || erlang:function_exported(rabbit_amqqueue, set_ram_duration_target, 2),
         Seconds <- [infinity, 0] ].


collect_garbage(Queue) ->
    [ mqctl_errors:tolerate(fun() -> collect_garbage(Broker, Pid) end)
      || Broker <- running_members(Queue), Pid <- processes_of(Queue, Broker), is_pid(Pid) ].


%% Collecting copies the heap, which is large for a long queue, so only do it if it frees more than
%% it costs.
collect_garbage(Broker, Pid) ->
    [{_, Heap}, {_, Collector}] =
        ask(Broker, erlang, process_info, [Pid, [memory, garbage_collection_info]]),
    mqctl_limits:binary_bytes(Collector) > max(Heap, 4000000) andalso
    ask(Broker, erlang, garbage_collect, [Pid]).


processes_of(Queue, Broker) ->
    case amqqueue:get_pid(Queue) of
        {Server, _Leader} ->
            [ mqctl_errors:tolerate(fun() -> ask(Broker, erlang, whereis, [Name]) end)
              || Name <- [Server, ra_log_wal, ra_log_segment_writer] ];
        Pid ->
            Vhost = amqqueue:get_vhost(Queue),
            [Pid | [ mqctl_errors:tolerate(fun() ->
                                                   ask(Broker,
                                                       rabbit_vhost_msg_store,
                                                       vhost_store_pid,
                                                       [Vhost, Store])
                                           end)
                     || Store <- [msg_store_persistent, msg_store_transient] ]]
    end.


running_members(Queue) ->
    Members =
        case mqctl_queues:type(Queue) of
            classic -> [amqqueue:qnode(Queue)];
            quorum -> mqctl_versions:member_brokers(Queue)
        end,
    [ Broker || Broker <- Members, lists:member(Broker, [node() | nodes()]) ].


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 1000).
