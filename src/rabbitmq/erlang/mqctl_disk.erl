%% How much of this broker's disk each queue takes.
%%
%% RabbitMQ's statistics only add up the bodies of the messages that are still in a queue. Its files
%% can be far larger, because a quorum queue keeps everything that it has received since its oldest
%% message.
-module(mqctl_disk).

-export([by_queue/1]).


%% Takes the result of `mqctl_depths:select` with the `listed` queues, and returns rows of queue and
%% bytes. Measuring costs a call per file, so only the longest of those are covered. A disk alarm
%% justifies more time, and the queue that caused it may have its leader on another broker.
-spec by_queue(map()) -> [list()].
by_queue(#{selection := Selection, records := Records, asked := Names, listed := Listed}) ->
    Longest = lists:sublist(Names, 200),
    HasAlarm = lists:member({resource_limit, disk, node()}, rabbit:alarms()),
    case HasAlarm andalso Selection =:= <<"notable">> of
        true ->
            Queues = mqctl_columns:lookup(Longest, Records, none),
            measure(Queues ++ (replicated() -- Queues), 3000);
        false ->
            measure(mqctl_columns:match(mqctl_columns:lookup(Longest, Listed, none),
                                        {'$1', [{is_tuple, '$1'}], ['$1']}),
                    500)
    end.


replicated() ->
    Queues = mqctl_queues:all(),
    [ Queue
      || {Queue, Type} <- lists:zip(Queues, lists:map(fun amqqueue:get_type/1, Queues)),
         Type =/= rabbit_classic_queue ].


%% Skips queues that have no directory here, and any that are left when time runs out.
measure(Queues, Milliseconds) ->
    Deadline = erlang:monotonic_time(millisecond) + Milliseconds,
    Names = mqctl_text:resource_names(lists:map(fun amqqueue:get_name/1, Queues)),
    [ [Name, Bytes]
      || {Name, Queue} <- lists:zip(Names, Queues),
         erlang:monotonic_time(millisecond) < Deadline,
         Bytes <- [mqctl_errors:or_null(fun() -> bytes(Queue) end)],
         Bytes =/= null ].


%% Bodies that don't fit into the queue's own directory must be in files that it shares with others:
%% the message store of its virtual host, or the write-ahead log.
bytes(Queue) ->
    Directory = directory(mqctl_queues:type(Queue), Queue),
    true = filelib:is_dir(Directory),
    max(mqctl_files:dir_size(Directory), stored_bodies(Queue)).


directory(classic, Queue) -> mqctl_data_dir:classic_dir(Queue);
directory(quorum, Queue) -> hd(mqctl_files:quorum_dirs(Queue));
directory(stream, Queue) -> mqctl_stream_files:dir(Queue).


%% A classic queue may keep transient messages only in memory.
stored_bodies(Queue) ->
    Facts = mqctl_metrics:facts(queue_metrics, amqqueue:get_name(Queue)),
    [All, InMemory, Persistent] =
        mqctl_columns:integers([message_bytes, message_bytes_ram, message_bytes_persistent], Facts),
    max(Persistent, All - InMemory).
