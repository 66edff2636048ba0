%% How steadily clients use this broker, which indicates who should reconnect soon after a restart.
-module(mqctl_presence).

-export([read/0]).


%% All times are in seconds.
-spec read() -> map().
read() ->
    Now = os:system_time(millisecond),
    Consumed =
        lists:usort(
          [ Queue
            || {Queue, _Channel, _Prefetch, _Arguments} <- mqctl_channels:local_consumers() ]),
    #{
      connectedFor =>
          maps:from_list([ {id(Pid), seconds_since(connected_at, Facts, Now)}
                           || {Pid, Facts} <- mqctl_metrics:all_facts(connection_created) ]),
      publishers =>
          [ #{channel => id(Channel), messages => Count, idleFor => idle_for(Channel, Now)}
            || {Channel, Count} <- mqctl_channels:publishers() ],
      temporaryQueues =>
          mqctl_text:resource_names([ Queue || Queue <- Consumed, is_temporary(Queue) ]),
      nonDurableQueues =>
          mqctl_text:resource_names([ Queue || Queue <- Consumed, is_non_durable(Queue) ])
     }.


%% A channel records the time when it starts hibernating.
idle_for(Channel, Now) ->
    seconds_since(idle_since, mqctl_metrics:facts(channel_metrics, Channel), Now).


seconds_since(Key, Facts, Now) ->
    case proplists:get_value(Key, Facts) of
        Time when is_integer(Time) -> max(Now - Time, 0) div 1000;
        _ -> 0
    end.


%% Temporary queues often get a new name every time their client connects.
is_temporary({resource, _, queue, <<"amq.gen-", _/binary>>}) ->
    true;
is_temporary(Name) ->
    case rabbit_amqqueue:lookup(Name) of
        {ok, Queue} ->
            amqqueue:is_auto_delete(Queue) orelse is_pid(amqqueue:get_exclusive_owner(Queue)) orelse
            lists:keymember(<<"x-expires">>, 1, amqqueue:get_arguments(Queue)) orelse
            rabbit_policy:get(<<"expires">>, Queue) =/= undefined;
        _ ->
            true
    end.


is_non_durable(Name) ->
    case rabbit_amqqueue:lookup(Name) of
        {ok, Queue} ->
            not amqqueue:is_durable(Queue);
        _ ->
            false
    end.


id(Pid) ->
    hd(mqctl_channels:ids([Pid])).
