%% Lists a cluster's queues with their members and message counts.
%%
%% `rabbitmqctl list_queues` isn't good enough: it shows a quorum queue without a majority as
%% running, and omits queues whose process doesn't respond.
-module(mqctl_queues).

-export([list/1,
         report/2, report/3,
         all/0, all/1,
         by_name/1,
         shared/0, shared/1,
         streams/0,
         type/1,
         names/1,
         title/1,
         members/1,
         current/1,
         declared_size/1,
         counts/1,
         total/1]).
-export([dependents/1,
         is_impaired/2,
         has_opened_files/1,
         roles/1,
         settings/1,
         with_room_for_all/1]).

-type queue() :: tuple().

%% A quorum queue's `delayed` messages are waiting for a retry, or for their dead-letter target.
-type counts() :: #{ready | unacked | delayed | consumers := non_neg_integer()}.


-spec list(map()) -> map().
list(#{<<"withCounts">> := WithCounts}) ->
    All = all(),
    Shared = shared(All),
    Vhosts = lists:usort([ hd(names(Queue)) || Queue <- All -- Shared ]),
    maps:merge(
      report(all, WithCounts, Shared),
      #{vhostsWithExclusiveQueues => Vhosts, version => list_to_binary(rabbit_misc:version())}).


%% Makes a fixed number of calls to each broker. Only the counts cost a call per queue.
-spec report(all | impaired, boolean()) -> map().
report(Selection, WithCounts) ->
    report(Selection, WithCounts, shared()).


-spec report(all | impaired, boolean(), [queue()]) -> map().
report(Selection, WithCounts, Queues) ->
    Vhosts = rabbit_vhost:list_names(),
    Brokers = lists:sort(mqctl_versions:members()),

    Connected = [ Broker || Broker <- Brokers, lists:member(Broker, [node() | nodes()]) ],
    Replies = lists:zip(Connected, erpc:multicall(Connected, rabbit, is_running, [], 3000)),
    Pids = lists:map(fun amqqueue:get_pid/1, Queues),
    Processes = processes_of([ Broker || {Broker, {ok, true}} <- Replies ], Pids, Vhosts),

    Selected = [ {Queue, Members}
                 || Queue <- candidates(Selection, Queues, Processes),
                    Members <- [member_states(type(Queue), Queue, Processes)],
                    Selection =:= all orelse is_impaired(Members, length(Brokers)) ],
    #{
      brokers => Brokers,
      running => lists:sort(maps:keys(Processes)),
      silent => [ Broker
                  || {Broker, Reply} <- Replies,
                     Reply =/= {ok, false},
                     not is_map_key(Broker, Processes) ],
      raftStopped => [ Broker || {Broker, #{has_raft := false}} <- maps:to_list(Processes) ],
      stoppedVhosts => [ #{vhost => mqctl_text:from_bytes(Vhost), broker => Broker}
                         || {Broker, #{vhosts := Running}} <- maps:to_list(Processes),
                            Vhost <- Vhosts -- Running ],
      queues => [ describe(Queue, Members, WithCounts) || {Queue, Members} <- Selected ]
     }.


%% For each broker, the queues that depend on it even when all their members are up, as a count and
%% a few names.
-spec dependents([queue()]) -> [map()].
dependents(Queues) ->
    Types = lists:map(fun amqqueue:get_type/1, Queues),
    Classic = mqctl_columns:filter(Queues,
                                   lists:zip(Types, mqctl_versions:mirrors(Queues)),
                                   {rabbit_classic_queue, []},
                                   []),
    Hosts = lists:map(fun amqqueue:qnode/1, Classic),
    ByHost = [ {{Broker, true}, mqctl_columns:filter(Classic, Hosts, Broker, [])}
               || Broker <- lists:usort(Hosts) ],

    Small = [ {{Broker, false}, Queue}
              || Queue <- mqctl_columns:filter(
                            Queues, Types, '$1', [{'=/=', '$1', rabbit_classic_queue}]),
                 Brokers <- [mqctl_versions:member_brokers(Queue)],
                 length(Brokers) < 3,
                 Broker <- Brokers ],
    ByMember = sofs:to_external(sofs:relation_to_family(sofs:relation(Small))),

    [ #{
        broker => Broker,
        isClassic => IsClassic,
        count => length(Group),
        names => [ names(Queue) || Queue <- lists:sublist(Group, 3) ]
       }
      || {{Broker, IsClassic}, Group} <- lists:keysort(1, ByHost ++ ByMember) ].


%% The role of each member of one queue.
-spec roles(queue()) -> [{node(), leader | follower | joining | down}].
roles(Queue) ->
    Pids = [amqqueue:get_pid(Queue)],
    {_Size, Roles} = member_states(type(Queue), Queue, processes_of([node() | nodes()], Pids, [])),
    Roles.


%% A classic queue with a live process is never impaired, and a cluster can have a huge number of
%% them.
candidates(all, Queues, _Processes) ->
    Queues;
candidates(impaired, Queues, Processes) ->
    Alive =
        lists:foldl(fun maps:merge/2, #{}, [ Pids || #{alive := Pids} <- maps:values(Processes) ]),
    AreAlive = mqctl_columns:lookup(lists:map(fun amqqueue:get_pid/1, Queues), Alive, false),
    Rows = lists:zip(lists:map(fun amqqueue:get_type/1, Queues), AreAlive),
    mqctl_columns:filter(Queues,
                         Rows,
                         '$1',
                         [{'=/=', '$1', {const, {rabbit_classic_queue, true}}}]).


%% Skips brokers that don't respond.
processes_of(Brokers, Pids, Vhosts) ->
    maps:from_list(
      [ {Broker, Found}
        || Broker <- Brokers,
           Found <- [mqctl_errors:or_null(fun() -> processes_on(Broker, Pids, Vhosts) end)],
           Found =/= null ]).


processes_on(Broker, Pids, Vhosts) ->
    %% A quorum queue has a name and a broker in place of a pid.
    Servers = mqctl_columns:match(Pids, {{'$1', '_'}, [], ['$1']}),
    Local = mqctl_columns:match(
              Pids, {'$1', [{is_pid, '$1'}, {'=:=', {node, '$1'}, {const, Broker}}], ['$1']}),
    #{
      raft => mqctl_raft_members:roles(Broker, Servers),
      has_raft => is_pid(ask(Broker, erlang, whereis, [ra_log_wal])),
      alive => set(ask(Broker, lists, filter, [fun erlang:is_process_alive/1, Local])),
      streams => mqctl_versions:stream_counters(Broker),
      vhosts => ask(Broker, lists, filter, [fun rabbit_vhost_sup_sup:is_vhost_alive/1, Vhosts])
     }.


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 3000).


set(Elements) ->
    maps:from_list(lists:zip(Elements, lists:duplicate(length(Elements), true))).


%% Returns the size that the queue should have, and the role of its member on each broker.
member_states(classic, Queue, Processes) ->
    Pid = amqqueue:get_pid(Queue),
    Broker = amqqueue:qnode(Queue),
    case Processes of
        #{Broker := #{alive := #{Pid := _}}} -> {1, [{Broker, leader}]};
        _ -> {1, [{Broker, down}]}
    end;
member_states(Type, Queue, Processes) ->
    Brokers = lists:usort(mqctl_versions:member_brokers(Queue)),
    {declared_size(Queue),
     [ {Broker, role(Type, Queue, maps:get(Broker, Processes, #{}))} || Broker <- Brokers ]}.


role(quorum, Queue, Processes) ->
    {Server, _} = amqqueue:get_pid(Queue),
    case Processes of
        #{raft := #{Server := Role}} -> Role;
        _ -> down
    end;
role(stream, Queue, Processes) ->
    Writer = amqqueue:get_pid(Queue),
    Replica = {osiris_replica, amqqueue:get_name(Queue)},
    case Processes of
        #{alive := #{Writer := _}} ->
            case has_opened_files(Writer) of
                true -> leader;
                false -> down
            end;
        #{streams := #{Replica := _}} -> follower;
        _ -> down
    end.


%% A stream writer opens its files after it starts. If that fails, it exits without responding, and
%% the coordinator starts another one. A writer that is merely slow counts as running.
-spec has_opened_files(pid()) -> boolean().
has_opened_files(Writer) ->
    try gen:call(Writer, '$gen_call', get_reader_context, 500) of
        {ok, _} -> true
    catch
        exit:Reason -> Reason =:= timeout
    end.


%% Whether a queue is missing its leader or a member, given the cluster size.
-spec is_impaired({pos_integer(), [{node(), leader | follower | joining | down}]}, pos_integer()) ->
          boolean().
is_impaired({Size, Roles}, Brokers) ->
    not lists:keymember(leader, 2, Roles) orelse lists:keymember(down, 2, Roles) orelse
    lists:keymember(joining, 2, Roles) orelse length(Roles) < min(Size, Brokers).


describe(Queue, {Size, Roles}, WithCounts) ->
    [Vhost, Name] = names(Queue),
    Leader = hd([ Broker || {Broker, leader} <- Roles ] ++ [null]),

    %% Without a leader, the query would block until it timed out.
    Counts =
        case WithCounts andalso Leader =/= null of
            true -> counts(Queue);
            false -> null
        end,
    #{
      vhost => Vhost,
      name => Name,
      type => type(Queue),
      durable => amqqueue:is_durable(Queue),
      autoDelete => amqqueue:is_auto_delete(Queue),
      size => Size,
      leader => Leader,
      members => [ Broker || {Broker, _} <- Roles ],
      online => [ Broker || {Broker, Role} <- Roles, Role =:= leader orelse Role =:= follower ],
      joining => [ Broker || {Broker, joining} <- Roles ],
      counts => Counts
     }.


%% Classic queues that are on stopped brokers or failed to recover may have only a durable record.
%% Khepri has one table for both.
-spec all() -> [queue()].
all() ->
    all(mqctl_versions:queues()).


-spec all([queue()]) -> [queue()].
all(Listed) ->
    case mqctl_versions:uses_khepri() of
        true -> by_name(Listed);
        _ -> by_name(Listed ++ mqctl_versions:durable_queues())
    end.


%% Sorts the queues, and keeps the first record of each.
-spec by_name([queue()]) -> [queue()].
by_name([]) -> [];
by_name([First | _] = Queues) -> lists:ukeysort(mqctl_records:queue_name_position(First), Queues).


%% Runs work that reads all queues and keeps few of them, in a heap that is large enough from the
%% start. Each garbage collection would move the queues to a new heap, and RabbitMQ has the VM keep
%% up to 30 old ones around. Growing step by step therefore costs the broker several times the final
%% size.
-spec with_room_for_all(fun(() -> Result)) -> Result.
with_room_for_all(Work) ->

    %% A record takes about 65 words. The rest is for the lists that are derived from it.
    Words = 300 * mqctl_metrics:estimate_queues(),

    %% Unused room counts against the call's memory limit, which is half of the cap. Reserve at most
    %% half of that limit.
    [{_, Usual}, {_, UsualForBinaries}, {_, #{size := Cap}}] =
        process_info(self(), [min_heap_size, min_bin_vheap_size, max_heap_size]),
    case Words > Usual andalso Words < Cap div 4 of
        true ->
            resize_heap(Words, Words),
            try
                Work()
            after
                resize_heap(Usual, UsualForBinaries)
            end;
        false ->
            Work()
    end.


%% A large binary would trigger a garbage collection too.
resize_heap(Words, WordsForBinaries) ->
    process_flag(min_heap_size, Words),
    process_flag(min_bin_vheap_size, WordsForBinaries),
    erlang:garbage_collect().


%% All classic queues, quorum queues and streams, except exclusive ones.
-spec shared() -> [queue()].
shared() ->
    shared(all()).


-spec shared([queue()]) -> [queue()].
shared(Queues) ->
    Rows = lists:zip(lists:map(fun amqqueue:get_type/1, Queues),
                     lists:map(fun amqqueue:get_exclusive_owner/1, Queues)),
    Types =
        #{rabbit_classic_queue => true, rabbit_quorum_queue => true, rabbit_stream_queue => true},
    mqctl_columns:filter(Queues, Rows, {'$1', none}, [{is_map_key, '$1', {const, Types}}]).


%% On Mnesia, a stream has only its durable record until its coordinator has started it.
-spec streams() -> [queue()].
streams() ->
    mqctl_versions:durable_queues(rabbit_stream_queue).


-spec type(queue()) -> classic | quorum | stream | other.
type(Queue) ->
    case amqqueue:get_type(Queue) of
        rabbit_classic_queue -> classic;
        rabbit_quorum_queue -> quorum;
        rabbit_stream_queue -> stream;
        _ -> other
    end.


%% The virtual host and the name, as mqctl knows them.
-spec names(queue()) -> [binary()].
names(Queue) ->
    {resource, Vhost, queue, Name} = amqqueue:get_name(Queue),
    [mqctl_text:from_bytes(Vhost), mqctl_text:from_bytes(Name)].


%% `VHOST NAME`, for error messages.
-spec title(queue()) -> binary().
title(Queue) ->
    iolist_to_binary(lists:join(" ", names(Queue))).


%% The brokers that should have a member. Rereads the queue record, which goes stale after a change.
-spec members(queue()) -> [node()].
members(Queue) ->
    mqctl_versions:member_brokers(current(Queue)).


%% A queue that failed to recover has only its durable record.
-spec current(queue()) -> queue().
current(Queue) ->
    case rabbit_amqqueue:lookup(amqqueue:get_name(Queue)) of
        {ok, Current} -> Current;
        _ -> Queue
    end.


%% The number of members that a queue was declared with. By default a stream has one on each broker,
%% but three are enough.
-spec declared_size(queue()) -> pos_integer().
declared_size(Queue) ->
    {Argument, Default} =
        case amqqueue:get_type(Queue) of
            rabbit_quorum_queue ->
                {<<"x-quorum-initial-group-size">>,
                 application:get_env(rabbit, quorum_cluster_size, 3)};
            rabbit_stream_queue -> {<<"x-initial-cluster-size">>, 3}
        end,
    case lists:keyfind(Argument, 1, amqqueue:get_arguments(Queue)) of
        {_, _, Declared} when is_integer(Declared), Declared > 0 -> Declared;
        _ -> Default
    end.


%% Queries the queue directly, because the statistics lag by a few seconds. Returns `null` if it
%% doesn't respond.
-spec counts(queue()) -> counts() | null.
counts(Queue) ->
    case mqctl_errors:tolerate(fun() -> counts(type(Queue), Queue) end) of
        {Ready, Unacked, Total, Consumers} when is_integer(Ready + Unacked + Total + Consumers) ->
            Delayed = max(Total - Ready - Unacked, 0),
            #{ready => Ready, unacked => Unacked, delayed => Delayed, consumers => Consumers};
        _ ->
            null
    end.


counts(classic, Queue) ->
    [{_, Ready}, {_, Unacked}, {_, Consumers}] =
        rabbit_amqqueue:info(Queue, [messages_ready, messages_unacknowledged, consumers]),
    {Ready, Unacked, Ready + Unacked, Consumers};
counts(quorum, Queue) ->
    %% `rabbit_amqqueue:stat` would report an unresponsive queue as empty.
    Server = amqqueue:get_pid(Queue),
    {ok, LocalReady, Consumers} = rabbit_fifo_client:stat(Server, 5000),

    %% The query fails while the queue still has the state of an older release.
    case mqctl_errors:tolerate(fun() -> ra:leader_query(Server, {rabbit_fifo, overview, []}) end) of
        {ok, {_, #{num_ready_messages := Ready, num_checked_out := Unacked} = Overview}, _} ->
            {Ready, Unacked, map_get(num_messages, Overview), Consumers};
        _ ->
            {Unacked, NotReady} = recent_counts(Queue),
            {LocalReady, Unacked, LocalReady + NotReady, Consumers}
    end;
counts(stream, Queue) ->
    {ok, Messages, Consumers} = rabbit_amqqueue:stat(Queue),
    {Messages, 0, Messages, Consumers}.


%% The unacknowledged messages, and all that aren't ready, as of a few seconds ago.
recent_counts(Queue) ->
    Columns = #{queue => amqqueue:get_name(Queue), ready => '$1', unacked => '$2', messages => '$3'},
    Result = {{'$2', {'-', '$3', '$1'}}},
    Broker = amqqueue:qnode(Queue),
    Read = fun() -> mqctl_metrics:select(Broker, queue_coarse_metrics, Columns, [], Result) end,
    [Recent] = mqctl_errors:if_known(Read, []),
    Recent.


%% Every message that would be lost along with the queue.
-spec total(counts() | null) -> non_neg_integer() | null.
total(#{ready := Ready, unacked := Unacked, delayed := Delayed}) -> Ready + Unacked + Delayed;
total(null) -> null.


%% Merges the arguments (without `x-`) with the policies. For numbers the lower value wins, and
%% otherwise the argument does.
-spec settings(queue()) -> map().
settings(Queue) ->
    Policy = [ Pair
               || Pairs <- [rabbit_policy:effective_definition(Queue)],
                  Pairs =/= undefined,
                  Pair <- rabbit_data_coercion:to_proplist(Pairs) ],
    Arguments = [ {Key, Value}
                  || {<<"x-", Key/binary>>, _Type, Value} <- arguments(Queue),
                     Key =/= <<"queue-type">> ],

    Add =
        fun({Key, Value}, Settings) when is_integer(Value) ->
                Settings#{mqctl_text:from_bytes(Key) => min(Value, maps:get(Key, Settings, Value))};
           ({Key, Value}, Settings) when is_binary(Value) ->
                Settings#{mqctl_text:from_bytes(Key) => mqctl_text:from_bytes(Value)};
           ({Key, Value}, Settings) when is_boolean(Value) ->
                Settings#{mqctl_text:from_bytes(Key) => Value};
           (_Other, Settings) ->
                Settings
        end,
    lists:foldl(Add, #{}, Policy ++ Arguments).


%% A client can declare a queue with thousands of arguments. Cap them, but always keep the ones that
%% can delete messages.
arguments(Queue) ->
    case amqqueue:get_arguments(Queue) of
        Few when length(Few) =< 50 ->
            Few;
        Many ->
            Keys = [<<"x-max-length">>,
                    <<"x-max-length-bytes">>,
                    <<"x-overflow">>,
                    <<"x-max-age">>,
                    <<"x-message-ttl">>,
                    <<"x-expires">>,
                    <<"x-delivery-limit">>,
                    <<"x-dead-letter-exchange">>,
                    <<"x-dead-letter-routing-key">>,
                    <<"x-dead-letter-strategy">>],
            lists:sublist(Many, 50) ++
            [ Argument || Key <- Keys, {_, _, _} = Argument <- [lists:keyfind(Key, 1, Many)] ]
    end.
