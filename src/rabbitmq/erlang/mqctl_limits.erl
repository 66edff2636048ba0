%% Caps a call's memory and run time, and stops the call when mqctl stops waiting.
%%
%% The work runs in its own process. The calling process watches it, the processes that it spawns,
%% and its `erpc` calls on other brokers. A read is killed when it hits a limit. A change is asked
%% to stop at its next `safe_point`.
-module(mqctl_limits).

-export([run/2,
         safe_point/0,
         lock/1,
         if_unlocked/2,
         memory_limit/0,
         container_memory/1,
         binary_bytes/1]).

%% `lifeline` is an OS process in the container that exits when mqctl stops waiting. See `call.sh`.
%% Calls with the same `lock` run one at a time.
-type limits() :: #{
                    kind := read | change,
                    seconds := number(),
                    bytes := pos_integer(),
                    lifeline := pos_integer(),
                    lock => atom()
                   }.


%% Returns the fun's result, or an error message.
-spec run(fun(() -> Result), limits()) -> {ok, Result} | {failed, binary()}.
run(Work, #{lifeline := Lifeline} = Limits) ->
    %% A broker that was frozen can get a call long after mqctl has given up on it.
    case is_running(Lifeline) of
        true -> watch(start(Work, Limits));
        false -> {failed, describe(abandoned, Limits)}
    end.


%% A change calls this wherever it can stop without losing anything. Fails if the call has hit a
%% limit.
-spec safe_point() -> ok.
safe_point() ->
    receive
        {mqctl_stop, Message} -> mqctl_errors:fail("~ts", [Message])
    after
        0 ->
            ok
    end.


%% Takes a lock on this broker until the calling process exits. A change keeps running after mqctl
%% has lost its connection, so the next call may have to wait for it.
-spec lock(atom()) -> ok.
lock(Name) ->
    safe_point(),
    case global:set_lock({{mqctl, Name}, self()}, [node()], 0) of
        true ->
            ok;
        false ->
            timer:sleep(100),
            lock(Name)
    end.


%% Runs the work under the lock, unless another process holds it.
-spec if_unlocked(atom(), fun(() -> Result)) -> Result | aborted.
if_unlocked(Name, Work) ->
    global:trans({{mqctl, Name}, self()}, Work, [node()], 0).


%% A sixth of the free memory, because a process needs several times its size during a garbage
%% collection. A broker that is nearly full grants up to a third, and always enough for mqctl to see
%% what's wrong with it.
-spec memory_limit() -> pos_integer().
memory_limit() ->
    %% Every call comes through here, so not even a missing function may stop it. The status reports
    %% that.
    BrokerLimits =
        [ Bytes
          || {ok, Bytes} <- [mqctl_errors:attempt(fun vm_memory_monitor:get_total_memory/0)],
             is_integer(Bytes) ],
    ByErlang = lists:min([8 bsl 30 | BrokerLimits]) - erlang:memory(total),

    Free =
        case container_memory("/sys/fs/cgroup/") of
            unknown -> ByErlang;
            Bytes -> Bytes
        end,
    lists:max([16 bsl 20, min(64 bsl 20, Free div 3), min(Free, ByErlang) div 6]).


%% The bytes that the container can still take before the kernel kills it. Erlang's own figure
%% leaves out what its allocators hold on to, which can be half of the total, and other processes
%% such as probes.
-spec container_memory(string()) -> integer() | unknown.
container_memory(Cgroup) ->
    Versions = [{"memory.max", "memory.current", "memory.stat", ""},
                {"memory/memory.limit_in_bytes", "memory/memory.usage_in_bytes",
                 "memory/memory.stat", "total_"}],

    %% The kernel drops cached files before it kills anything. Without a limit, cgroup v1 reports a
    %% huge number.
    Free = [ Limit - Used + lists:sum(numbers(Cgroup ++ StatFile, Prefix ++ "(?:in)?active_file "))
             || {LimitFile, UsageFile, StatFile, Prefix} <- Versions,
                Limit <- numbers(Cgroup ++ LimitFile, ""),
                Limit < 1 bsl 60,
                Used <- numbers(Cgroup ++ UsageFile, "") ],
    hd(Free ++ [unknown]).


%% The number on each line that starts with this pattern.
numbers(File, Label) ->
    [ binary_to_integer(Digits)
      || {ok, Text} <- [prim_file:read_file(File)],
         {match, Lines} <- [re:run(Text,
                                   ["^", Label, "([0-9]+)$"],
                                   [global, multiline, {capture, all_but_first, binary}])],
         [Digits] <- Lines ].


start(Work, #{kind := Kind, seconds := Seconds, bytes := Limit} = Limits) ->
    Watcher = self(),
    Binaries = erlang:memory(binary),
    Run = fun() ->
                  %% Tracing notifies the watcher of every new process, including ones spawned by
                  %% RabbitMQ code. It fails if an operator is already tracing all processes.
                  catch erlang:trace(self(), true, [procs, set_on_spawn, {tracer, Watcher}]),

                  %% Each fun that is passed to a new process brings its own copy of all the code,
                  %% so this one is made here.
                  InTurn = fun() ->
                                   [ lock(Name) || #{lock := Name} <- [Limits] ],
                                   Work()
                           end,
                  Watcher ! {self(), mqctl_errors:attempt(InTurn)}
          end,

    %% A heap can double several times between two checks. Erlang enforces this cap before it
    %% allocates, and counts both the old heap and the new one.
    Cap = [ {max_heap_size,
             #{size => 2 * Limit div erlang:system_info(wordsize), error_logger => false}}
            || Kind =:= read ],

    %% The interpreter produces a lot of garbage. Starting with a 4 MB heap cuts its run time by a
    %% third.
    {Worker, Monitor} = spawn_opt(Run, [monitor, {min_heap_size, 500000} | Cap]),

    %% On a busy broker, the watcher must not get stuck behind the work.
    process_flag(priority, high),
    Limits#{
      worker => Worker,
      monitor => Monitor,
      processes => [Worker],
      deadline => erlang:monotonic_time(millisecond) + Seconds * 1000,
      binaries_before => Binaries,
      is_stopping => false
     }.


watch(#{kind := Kind, worker := Worker, monitor := Monitor} = Call) ->
    receive
        {Worker, Outcome} -> finish(Call, Outcome);
        {'DOWN', Monitor, process, _,
                 killed} when Kind =:= read -> finish(Call, {failed, describe(memory, Call)});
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
        %% Otherwise the kernel would soon kill the whole broker, which would interrupt the change
        %% anyway.
        {change, _, _} when Bytes > 3 * Limit ->
            kill(Call),
            {failed, describe(memory, Call#{bytes := 3 * Limit})};
        {change, Cause, #{is_stopping := false}} ->
            Worker ! {mqctl_stop, describe(Cause, Call)},
            watch(Call#{is_stopping := true});
        {change, _, _} ->
            watch(Call)
    end.


%% Whatever a change started keeps running, such as a broker boot. A read leaves nothing behind.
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
    iolist_to_binary(
      io_lib:format("stopped to protect the broker: the request needed more than ~bMi of memory",
                    [Limit bsr 20]));
describe(time, #{seconds := Seconds}) ->
    iolist_to_binary(
      io_lib:format("stopped to protect the broker: the request took more than ~w seconds",
                    [Seconds]));
describe(abandoned, _Limits) ->
    <<"stopped because mqctl is no longer waiting for the response">>.


%% A process that exited stays a zombie until the shell reaps it. `prim_file` bypasses the file
%% server's queue.
is_running(OsPid) ->
    case prim_file:read_file("/proc/" ++ integer_to_list(OsPid) ++ "/stat") of
        {ok, Stat} -> binary:match(Stat, <<") Z ">>) =:= nomatch;
        {error, Reason} -> Reason =/= enoent
    end.


%% The processes that the work has spawned on this broker since the last check.
spawned() ->
    receive
        {trace, _Parent, spawn, Child, _Function} -> [Child | spawned()];
        Event when element(1, Event) =:= trace -> spawned()
    after
        0 ->
            []
    end.


%% Returns the heap and binary bytes of each process that is still alive, and of its calls on other
%% brokers.
measure(Pids) ->
    Awaited = [ Pid
                || Caller <- Pids,
                   node(Caller) =:= node(),
                   {monitors, Monitors} <- [process_info(Caller, monitors)],
                   {process, Pid} <- Monitors,
                   is_pid(Pid) ],
    Remote = [ Pid
               || Pid <- Awaited -- Pids,
                  node(Pid) =/= node(),
                  [{_, {erpc, execute_call, _}}] <- [info(Pid, [initial_call])] ],

    [ {Pid, Heap, binary_bytes(Collector)}
      || Pid <- lists:usort(Pids ++ Remote),
         [{memory, Heap}, {_, Collector}] <- [info(Pid, [memory, garbage_collection_info])] ].


%% Takes a process's `garbage_collection_info`. Binaries over 64 bytes are stored off the heap,
%% where `max_heap_size` would miss them.
-spec binary_bytes([{atom(), integer()}]) -> non_neg_integer().
binary_bytes(Collector) ->
    (proplists:get_value(bin_vheap_size, Collector) +
     proplists:get_value(bin_old_vheap_size, Collector)) * erlang:system_info(wordsize).


info(Pid, Items) when node(Pid) =:= node() ->
    process_info(Pid, Items);
info(Pid, Items) ->
    lists:member(node(Pid), nodes()) andalso
    (catch erpc:call(node(Pid), erlang, process_info, [Pid, Items], 100)).


%% A call also references binaries that the broker already had, such as queue arguments. Those cost
%% nothing.
bytes(Usage, #{bytes := Limit, binaries_before := Before}) ->
    Heaps = lists:sum([ Heap || {_, Heap, _} <- Usage ]),
    OnPeers = lists:sum([ Binaries || {Pid, _, Binaries} <- Usage, node(Pid) =/= node() ]),
    Here = lists:sum([ Binaries || {Pid, _, Binaries} <- Usage, node(Pid) =:= node() ]),
    case Heaps + OnPeers + Here of
        AtMost when AtMost =< Limit -> AtMost;
        _ -> Heaps + OnPeers + min(Here, max(erlang:memory(binary) - Before, 0))
    end.
