%% A process that puts a broker back in service if mqctl disappears in the middle of a backup, or
%% while it recreates queues.
%%
%% It relies on regular renewals rather than on an open connection, because a connection breaks in
%% a short outage, yet can look healthy for hours after a laptop has left the network.
-module(mqctl_watchdog).

-export([arm/4, renew/1, done/3, lock/0]).

%% Each kind of work has its own watchdog.
-type work() :: backup | recreation.


%% Keeps a backup's watchdog from acting until the calling process exits. Otherwise it could find a broker
%% running just before a slow `stop` takes effect.
-spec lock() -> ok.
lock() ->
    mqctl_limits:lock(lock_name(backup)).


%% Replaces any earlier watchdog. After `Seconds` without a renewal, the new one carries out the
%% remaining duties in order. Each duty reports its own success with `done`, whoever runs it.
-spec arm(work(), binary(), number(), [{atom(), fun(() -> term())}]) -> ok.
arm(Work, Id, Seconds, Duties) ->
    mqctl_limits:lock(lock_name(Work)),
    Name = process_name(Work),
    [ catch unregister(Name) andalso exit(Old, kill) || Old <- [whereis(Name)], is_pid(Old) ],
    register(Name, spawn(fun() -> wait(Work, Id, round(Seconds * 1000), Duties) end)),
    ok.


lock_name(backup) -> watchdog;
lock_name(recreation) -> recreation_watchdog.


process_name(backup) -> mqctl_watchdog;
process_name(recreation) -> mqctl_recreation_watchdog.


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
-spec done(work(), atom(), [node()]) -> ok.
done(Work, Duty, Brokers) ->
    [ {process_name(Work), Broker} ! {done, Duty} || Broker <- Brokers ],
    ok.


wait(_Work, _Id, _Timeout, []) ->
    ok;
wait(Work, Id, Timeout, Duties) ->
    receive
        {done, Duty} ->
            wait(Work, Id, Timeout, lists:keydelete(Duty, 1, Duties));
        {renew, Asked, From, Request} ->
            From ! {Request, Asked =:= Id},
            wait(Work, Id, Timeout, Duties)
    after
        Timeout ->
            logger:warning(
              "mqctl stopped responding during ~s ~ts; putting the broker back in service",
              [Work, Id]),
            take_over(Work, Duties, erlang:monotonic_time(second) + 3600)
    end.


%% A duty fails until the broker has booted, which may take its peers too. The lock is free between
%% attempts, in case mqctl comes back.
take_over(_Work, [], _Deadline) ->
    ok;
take_over(Work, [{_, Run} | _] = Duties, Deadline) ->
    receive
        {done, Duty} ->
            take_over(Work, lists:keydelete(Duty, 1, Duties), Deadline);
        {renew, _Id, From, Request} ->
            From ! {Request, false},
            take_over(Work, Duties, Deadline)
    after
        2000 ->
            mqctl_limits:if_unlocked(lock_name(Work), fun() -> mqctl_errors:attempt(Run) end),
            erlang:monotonic_time(second) < Deadline andalso take_over(Work, Duties, Deadline)
    end.
