%% Suspends or resumes a classic queue, or counts the calls of mqctl that are waiting for it.
-module(stall).

-export([run/1]).


run({Action, Name}) ->
    {ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, list_to_binary(Name))),
    Pid = amqqueue:get_pid(Queue),
    case Action of
        suspend ->
            sys:suspend(Pid);
        resume ->
            sys:resume(Pid);
        count_callers ->
            {monitored_by, Watchers} = process_info(Pid, monitored_by),
            length([ Caller
                     || Caller <- Watchers,
                        is_pid(Caller),
                        {current_stacktrace, Stack} <- [process_info(Caller, current_stacktrace)],
                        lists:keymember(erl_eval, 1, Stack) ])
    end.
