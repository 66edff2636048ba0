%% A process that puts a broker back in service if mqctl disappears in the middle of a backup.
%%
%% It relies on regular renewals rather than on an open connection, because a connection breaks in
%% a short outage, yet can look healthy for hours after a laptop has left the network.
-module(mqctl_watchdog).

-export([arm/3, renew/1, done/1, lock/0]).


%% Keeps the watchdog from acting until the calling process exits. Otherwise it could find a broker
%% running just before a slow `stop` takes effect.
-spec lock() -> ok.
lock() ->
    mqctl_limits:lock(watchdog).


%% Replaces any earlier watchdog. After `Seconds` without a renewal, the new one carries out the
%% remaining duties in order. Each duty reports its own success with `done`, whoever runs it.
-spec arm(binary(), number(), [{atom(), fun(() -> term())}]) -> ok.
arm(Id, Seconds, Duties) ->
    lock(),
    [ catch unregister(mqctl_watchdog) andalso
            exit(Old, kill) || Old <- [whereis(mqctl_watchdog)], is_pid(Old) ],
    register(mqctl_watchdog, spawn(fun() -> wait(Id, round(Seconds * 1000), Duties) end)),
    ok.


%% Restarts the countdown. `true` proves that this backup's watchdog has never acted.
-spec renew(map()) -> boolean().
renew(#{<<"id">> := Id}) ->
    Request = monitor(process, mqctl_watchdog),
    catch mqctl_watchdog ! {renew, Id, self(), Request},
    receive
        {Request, IsRenewed} -> IsRenewed;
        {'DOWN', Request, _, _, _} -> false
    end.


%% The watchdog exits with its last duty, so that it can't interfere with a later command.
-spec done(atom()) -> ok.
done(Duty) ->
    catch mqctl_watchdog ! {done, Duty},
    ok.


wait(_Id, _Timeout, []) ->
    ok;
wait(Id, Timeout, Duties) ->
    receive
        {done, Duty} ->
            wait(Id, Timeout, lists:keydelete(Duty, 1, Duties));
        {renew, Asked, From, Request} ->
            From ! {Request, Asked =:= Id},
            wait(Id, Timeout, Duties)
    after
        Timeout ->
            logger:warning(
              "mqctl stopped responding during backup ~ts; putting the broker back in service",
              [Id]),
            take_over(Duties, erlang:monotonic_time(second) + 3600)
    end.


%% A duty fails until the broker has booted, which may take its peers too. The lock is free between
%% attempts, in case mqctl comes back.
take_over([], _Deadline) ->
    ok;
take_over([{_, Run} | _] = Duties, Deadline) ->
    receive
        {done, Duty} ->
            take_over(lists:keydelete(Duty, 1, Duties), Deadline);
        {renew, _Id, From, Request} ->
            From ! {Request, false},
            take_over(Duties, Deadline)
    after
        2000 ->
            mqctl_limits:if_unlocked(watchdog, fun() -> mqctl_errors:attempt(Run) end),
            erlang:monotonic_time(second) < Deadline andalso take_over(Duties, Deadline)
    end.
