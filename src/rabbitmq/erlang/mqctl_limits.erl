%% Bounds the memory and the time of a call, and ends it when mqctl stops waiting.
%%
%% The work runs in a process of its own, while the calling process watches it, the processes that it spawns, and its `erpc`
%% calls on other brokers. A read is killed when it reaches a limit. A change is asked to stop at its next `safe_point`.
-module(mqctl_limits).

-export([run/2, safe_point/0, memory_limit/0, binary_bytes/1]).

%% `lifeline` is a process of the container that ends when mqctl stops waiting: see `call.sh`.
-type limits() :: #{kind := read | change, seconds := number(), bytes := pos_integer(), lifeline := pos_integer()}.


%% Returns the result of the fun, or a sentence that says why there is none.
-spec run(fun(() -> Result), limits()) -> {ok, Result} | {failed, binary()}.
run(Work, #{lifeline := Lifeline} = Limits) ->
    %% A broker that was frozen can get a call long after mqctl has given up on it.
    case is_running(Lifeline) of
        true -> watch(start(Work, Limits));
        false -> {failed, describe(abandoned, Limits)}
    end.


%% A change calls this wherever it can end without losing anything. Fails if the call has reached a limit.
-spec safe_point() -> ok.
safe_point() ->
    receive
        {mqctl_stop, Sentence} -> mqctl_errors:fail("~ts", [Sentence])
    after
        0 ->
            ok
    end.


%% A sixth of the broker's free memory, because a process briefly needs twice its size during a garbage collection. The
%% minimum lets mqctl look at a broker that is nearly full.
-spec memory_limit() -> pos_integer().
memory_limit() ->
    %% Older brokers report the memory of the node, unless their chart tells them the container's limit.
    OfContainer = [ Bytes
                    || File <- ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"],
                       {ok, Text} <- [prim_file:read_file(File)],
                       {Bytes, _} <- [string:to_integer(Text)] ],
    OfBroker = mqctl_errors:or_null(fun vm_memory_monitor:get_total_memory/0),
    Total = lists:min([8 bsl 30 | lists:filter(fun erlang:is_integer/1, [OfBroker | OfContainer])]),
    max(64 bsl 20, (Total - erlang:memory(total)) div 6).


start(Work, #{seconds := Seconds} = Limits) ->
    Watcher = self(),
    Binaries = erlang:memory(binary),
    Run = fun() ->
                  %% Tracing tells the watcher of each new process, even one that RabbitMQ's code spawns. It fails if an operator is
                  %% already tracing all processes.
                  catch erlang:trace(self(), true, [procs, set_on_spawn, {tracer, Watcher}]),
                  Watcher ! {self(), mqctl_errors:attempt(Work)}
          end,

    %% The interpreter makes much garbage. A heap of 4 MB from the start saves a third of its time.
    {Worker, Monitor} = spawn_opt(Run, [monitor, {min_heap_size, 500000}]),

    %% On a busy broker, the watcher must not have to wait behind the work.
    process_flag(priority, high),
    Limits#{
      worker => Worker,
      monitor => Monitor,
      processes => [Worker],
      deadline => erlang:monotonic_time(millisecond) + Seconds * 1000,
      binaries_before => Binaries,
      is_stopping => false
     }.


watch(#{worker := Worker, monitor := Monitor} = Call) ->
    receive
        {Worker, Outcome} -> finish(Call, Outcome);
        {'DOWN', Monitor, process, _, Reason} -> finish(Call, {failed, mqctl_errors:cause(Reason)})
    after
        50 ->
            enforce(Call)
    end.


enforce(#{kind := Kind, bytes := Limit, worker := Worker, processes := Known} = Before) ->
    Usage = measure(Known ++ spawned()),
    Call = Before#{processes := [ Pid || {Pid, _Heap, _Binaries} <- Usage ]},
    Bytes = bytes(Usage, Call),

    case {Kind, exceeded(Bytes, Call), Call} of
        {_, none, _} ->
            watch(Call);
        {read, Cause, _} ->
            finish(Call, {failed, describe(Cause, Call)});
        %% The kernel would kill the whole broker next, which interrupts the change just the same.
        {change, _, _} when Bytes > 3 * Limit ->
            kill(Call),
            {failed, describe(memory, Call#{bytes := 3 * Limit})};
        {change, Cause, #{is_stopping := false}} ->
            Worker ! {mqctl_stop, describe(Cause, Call)},
            watch(Call#{is_stopping := true});
        {change, _, _} ->
            watch(Call)
    end.


%% What a change has started goes on, such as the boot of the broker. A read leaves nothing behind.
finish(#{kind := Kind} = Call, Outcome) ->
    Kind =:= read andalso kill(Call),
    Outcome.


kill(#{processes := Known}) ->
    [ exit(Pid, kill) || Pid <- Known ++ spawned() ].


exceeded(Bytes, #{bytes := Limit, deadline := Deadline, lifeline := Lifeline}) ->
    case {Bytes > Limit, erlang:monotonic_time(millisecond) > Deadline, is_running(Lifeline)} of
        {true, _, _} -> memory;
        {_, true, _} -> time;
        {_, _, false} -> abandoned;
        _ -> none
    end.


describe(memory, #{bytes := Limit}) ->
    iolist_to_binary(io_lib:format("stopped to protect the broker: the request needs more than ~bMi of its memory", [Limit bsr 20]));
describe(time, #{seconds := Seconds}) ->
    iolist_to_binary(io_lib:format("stopped to protect the broker: the request takes more than ~w seconds", [Seconds]));
describe(abandoned, _Limits) ->
    <<"stopped because mqctl is no longer waiting for the answer">>.


%% A process that has ended stays a zombie until the shell waits for it. `prim_file` does not queue at the file server.
is_running(OsPid) ->
    case prim_file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/stat") of
        {ok, Stat} -> binary:match(Stat, <<") Z ">>) =:= nomatch;
        {error, Reason} -> Reason =/= enoent
    end.


%% The processes that the work has spawned on this broker since the last look.
spawned() ->
    receive
        {trace, _Parent, spawn, Child, _Function} -> [Child | spawned()];
        Event when element(1, Event) =:= trace -> spawned()
    after
        0 ->
            []
    end.


%% Returns the bytes of heap and of binaries for each of these processes that still runs, and for their calls on other brokers.
measure(Pids) ->
    Awaited = [ Pid || Caller <- Pids, node(Caller) =:= node(), {monitors, Monitors} <- [process_info(Caller, monitors)], {process, Pid} <- Monitors, is_pid(Pid) ],
    Remote = [ Pid || Pid <- Awaited -- Pids, node(Pid) =/= node(), [{_, {erpc, execute_call, _}}] <- [info(Pid, [initial_call])] ],

    [ {Pid, Heap, binary_bytes(Collector)}
      || Pid <- lists:usort(Pids ++ Remote), [{memory, Heap}, {_, Collector}] <- [info(Pid, [memory, garbage_collection_info])] ].


%% From the `garbage_collection_info` of a process. A binary of more than 64 bytes is stored outside the heap, where
%% `max_heap_size` would miss it.
-spec binary_bytes([{atom(), integer()}]) -> non_neg_integer().
binary_bytes(Collector) ->
    (proplists:get_value(bin_vheap_size, Collector) + proplists:get_value(bin_old_vheap_size, Collector)) * erlang:system_info(wordsize).


info(Pid, Items) when node(Pid) =:= node() ->
    process_info(Pid, Items);
info(Pid, Items) ->
    lists:member(node(Pid), nodes()) andalso (catch erpc:call(node(Pid), erlang, process_info, [Pid, Items], 100)).


%% A call also refers to binaries that the broker had anyway, such as the arguments of queues. Those cost nothing.
bytes(Usage, #{bytes := Limit, binaries_before := Before}) ->
    Heaps = lists:sum([ Heap || {_, Heap, _} <- Usage ]),
    OnPeers = lists:sum([ Binaries || {Pid, _, Binaries} <- Usage, node(Pid) =/= node() ]),
    Here = lists:sum([ Binaries || {Pid, _, Binaries} <- Usage, node(Pid) =:= node() ]),
    case Heaps + OnPeers + Here of
        AtMost when AtMost =< Limit -> AtMost;
        _ -> Heaps + OnPeers + min(Here, max(erlang:memory(binary) - Before, 0))
    end.
