%% Recreates queues under their own names, with their messages and bindings, while their virtual
%% hosts are closed to clients.
%%
%% All queues go through the same stages. The record says which one they're in, and everything else
%% is read from the queues, so any call can pick up where another one was cut off.
%%
%% - `checking`: nothing has moved.
%% - `emptying`: messages move to the end of the newest holding queue.
%% - `swapping`: queues are deleted and declared. Only here can a queue or a binding be missing.
%% - `filling`: messages move back, from the newest holding queue first.
%%
%% The goal is each queue's `new` or `old` shape. With `whole`, any shape will do.
-module(mqctl_recreation).

-export([advance/1]).


%% Works for about ten seconds. Without a record, it starts on the `queues`, which are as for
%% `mqctl_recreation_check:inspect`. The `outcome` is `working`, `waiting`, `refused` or `done`.
-spec advance(map()) -> map().
advance(#{<<"goal">> := GoalName} = Input) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Goal = map_get(GoalName, #{<<"new">> => new, <<"old">> => old, <<"whole">> => whole}),
    arm_watchdogs(),
    lock(),

    case mqctl_recreation_record:read() of
        none -> start(Input);
        Record when Goal =:= whole -> settle(Record, true);
        Record -> work(turn(Record, Goal), Goal)
    end.


%% Every broker gets one, because any of them may restart. They give a restarting broker two more
%% minutes, before they let clients overtake the messages in holding queues.
arm_watchdogs() ->
    LastChance = now_ms() + 150000,
    Settle = fun() -> mqctl_queue_client:run(fun(_Client) -> settle_alone(LastChance) end) end,
    Arm = fun() -> mqctl_watchdog:arm(recreation, <<"of queues">>, 30, [{settle, Settle}]) end,
    Arm(),
    erpc:multicall(peers(), fun() -> mqctl_errors:attempt(Arm) end, 3000).


%% Interpreted code only runs on the same version of Erlang.
peers() ->
    Versions = erpc:multicall(nodes(), erlang, system_info, [version], 3000),
    [ Broker
      || {Broker, Version} <- lists:zip(nodes(), Versions),
         Version =:= {ok, erlang:system_info(version)} ].


settle_alone(LastChance) ->
    case try_lock() andalso mqctl_recreation_record:read() of
        false -> ok;
        none -> ended(ok);
        Record -> settle(Record, now_ms() > LastChance)
    end.


%% Covers the whole cluster, until the calling process exits.
lock() ->
    mqctl_limits:safe_point(),
    try_lock() orelse begin timer:sleep(200), lock() end.


try_lock() ->
    global:set_lock({mqctl_recreation, self()}, [node() | nodes()], 0).


start(#{<<"queues">> := Requests} = Input) ->
    case {mqctl_recreation_check:entries(Requests), stopped_broker()} of
        {[], _} ->
            ended(#{outcome => done});
        {_, [Broker]} ->
            #{outcome => waiting, cause => stopped, detail => Broker};
        {Entries, []} ->
            case mqctl_recreation_check:all_obstacles(Entries) of
                [] -> begin_work(mqctl_errors:attempt(fun() -> prepare(Entries, Input) end));
                Obstacles -> ended(#{outcome => refused, obstacles => Obstacles})
            end
    end.


begin_work({ok, Record}) ->
    work(Record, new);
begin_work({failed, Reason}) ->
    ended(#{outcome => refused, obstacles => [#{cause => declaration, detail => Reason}]}).


%% Does all that it can while the clients are still served.
prepare(Entries, #{<<"command">> := Command, <<"deliveryLimit">> := DeliveryLimit}) ->
    mqctl_message:require_known(),
    Changed = [ {{element(2, Name), maps:remove(broker, New)}, {Name, New}}
                || #{name := Name, old := Old, new := New} <- Entries,
                   maps:remove(broker, Old) =/= maps:remove(broker, New) ],
    [ mqctl_shapes:try_out(Name, Shape) || {_, {Name, Shape}} <- lists:ukeysort(1, Changed) ],

    Policies = mqctl_delivery_limit:policies_for(
                 [ map_get(name, Entry)
                   || Entry <- Entries, mqctl_recreation_check:needs_delivery_limit(Entry) ]),
    mqctl_delivery_limit:set(Policies, DeliveryLimit),
    #{
      command => Command,
      goal => new,
      stage => checking,
      generation => 1,
      limits => none,
      closed_at => null,
      has_bindings => false,
      policies => Policies,
      queues => Entries
     }.


%% A queue that is being filled has the first messages, so they need a holding queue of their own.
turn(#{goal := Goal} = Record, Goal) ->
    Record;
turn(#{stage := filling, generation := Generation} = Record, Goal) ->
    write(Record#{goal := Goal, stage := emptying, generation := Generation + 1});
turn(Record, Goal) ->
    write(Record#{goal := Goal}).


%% Puts the messages back in their queues. If that fails on the last try, clients are still let in
%% as long as every queue exists with its bindings.
settle(Record, IsLastTry) ->
    Outcome = mqctl_errors:attempt(fun() -> work(Record, whole) end),
    case {Outcome, mqctl_recreation_record:read()} of
        {{ok, #{outcome := Progress} = Result}, _} when Progress =/= waiting ->
            Result;
        {_, Left} when Left =:= none; not IsLastTry ->
            #{outcome => working};
        {_, #{stage := swapping}} ->
            mqctl_errors:fail("a queue or its bindings are missing");
        {_, #{limits := Limits, queues := Entries} = Left} ->
            Limits =:= none orelse mqctl_vhost_closure:reopen(Limits),
            write(Left#{limits := none, queues := [ Entry#{messages := null} || Entry <- Entries ]}),
            ended(#{outcome => done, isUnfinished => true})
    end.


work(#{stage := checking} = Record, Goal) when Goal =/= new ->
    finish(Record#{queues := []}, old);
work(Record, Goal) ->
    Job = #{goal => Goal, deadline => erlang:monotonic_time(second) + 10},
    try
        [ wait(stopped, Broker) || Broker <- stopped_broker() ],
        run_stage(save_bindings(keep_clients_out(Record)), Job)
    catch
        throw:{pause, Result} -> Result
    end.


%% Without all brokers, a queue that can't be found may still exist.
stopped_broker() ->
    IsRunning = fun(Broker) ->
                        Ask = fun() -> erpc:call(Broker, rabbit, is_running, [], 5000) end,
                        mqctl_errors:or_else(Ask, false)
                end,
    lists:sublist([ Broker || Broker <- mqctl_versions:members(), not IsRunning(Broker) ], 1).


keep_clients_out(#{limits := none, queues := Entries} = Record) ->
    Vhosts = lists:usort([ element(2, map_get(name, Entry)) || Entry <- Entries ]),
    Limits = mqctl_vhost_closure:limits(Vhosts),
    keep_clients_out(write(Record#{limits := Limits, closed_at := now_ms(), has_bindings := false}));
keep_clients_out(#{limits := Limits} = Record) ->
    mqctl_vhost_closure:close([ Vhost || {Vhost, _} <- Limits ]),
    Record.


%% A queue that a client has deleted stays deleted, unless a holding queue has messages for it.
save_bindings(#{has_bindings := true} = Record) ->
    Record;
save_bindings(#{queues := Entries, generation := Generation, limits := Limits} = Record) ->
    Queues = index(),
    Bindings = mqctl_bindings:by_destination([ Vhost || {Vhost, _} <- Limits ]),
    Saved = [ Entry#{bindings := maps:get(Name, Bindings, [])}
              || Entry <- Entries,
                 Name <- [map_get(name, Entry)],
                 is_map_key(Name, Queues) orelse holding_queues(Name, Generation, Queues) =/= [] ],
    write(Record#{queues := Saved, has_bindings := true}).


run_stage(#{stage := checking, queues := Entries} = Record, Job) ->
    case mqctl_recreation_check:obstacles(Entries) of
        [] ->
            Empty = known_empty(Entries, index()),
            Counted = [ case is_map_key(Name, Empty) of
                            true -> Entry;
                            false -> Entry#{messages := total(Name)}
                        end
                        || Entry <- Entries, Name <- [map_get(name, Entry)] ],
            run_stage(write(Record#{stage := emptying, queues := Counted}), Job);
        Obstacles ->
            finish(Record#{queues := []}, old),
            #{outcome => refused, obstacles => Obstacles}
    end;
run_stage(#{stage := emptying} = Record, #{goal := Goal} = Job) ->
    empty_all(Record, Job),
    Next =
        case Goal of
            whole -> filling;
            _ -> swapping
        end,
    run_stage(write(Record#{stage := Next}), Job);
run_stage(#{stage := swapping} = Record, #{goal := whole} = Job) ->
    swap_all(Record, Job),
    run_stage(write(Record#{stage := emptying}), Job);
run_stage(#{stage := swapping} = Record, Job) ->
    %% A slow login may have ended since the first look, and a broker that crashed may have brought
    %% back messages that were moved already.
    keep_clients_out(Record),
    empty_all(Record, Job),
    swap_all(Record, Job),
    run_stage(write(Record#{stage := filling}), Job);
run_stage(#{stage := filling, queues := Entries, generation := Generation} = Record, Job) ->
    Queues = index(),
    [ fill(Entry, Holding, Queues, Job)
      || Entry <- Entries, Holding <- holding_queues(map_get(name, Entry), Generation, Queues) ],

    %% A watchdog may have begun to fill the queues as they were.
    case misfits(Entries, map_get(goal, Job)) =:= [] orelse map_get(goal, Job) =:= whole of
        true -> finish(Record, map_get(goal, Job));
        false -> run_stage(write(Record#{stage := emptying}), Job)
    end.


%% Once a holding queue has some of the messages, the rest have to follow to keep their order.
empty_all(#{queues := Entries, generation := Generation}, #{goal := Goal} = Job) ->
    Queues = index(),
    Empty = known_empty(Entries, Queues),
    Misfits = maps:from_list([ {Name, true} || Name <- misfits(Entries, Goal) ]),
    Move = fun(Name, Holding, Entry) ->
                   is_map_key(Holding, Queues) orelse
                   mqctl_shapes:declare(Holding, map_get(holding, Entry)),
                   move_all(Name, Holding, Job)
           end,
    [ Move(Name, Holding, Entry)
      || Entry <- Entries,
         Name <- [map_get(name, Entry)],
         is_map_key(Name, Queues) andalso not is_map_key(Name, Empty),
         Holding <- [mqctl_recreation_record:holding_name(Name, Generation)],
         is_map_key(Holding, Queues) orelse is_map_key(Name, Misfits),
         total(Name) > 0 ].


known_empty(Entries, Queues) ->
    Names = [ map_get(name, Entry) || Entry <- Entries ],
    mqctl_recreation_check:known_empty(maps:values(maps:with(Names, Queues))).


%% The names of the queues that are missing, or that don't have the goal's shape.
misfits(Entries, whole) ->
    [ map_get(name, Entry) || Entry <- Entries ] -- maps:keys(index());
misfits(Entries, Goal) ->
    Wanted = [ {map_get(name, Entry), map_get(Goal, Entry)} || Entry <- Entries ],
    mqctl_shapes:misfits(Wanted, mqctl_queues:all()).


swap_all(#{queues := Entries, generation := Generation}, #{goal := Goal} = Job) ->
    Queues = index(),
    ByName = maps:from_list([ {map_get(name, Entry), Entry} || Entry <- Entries ]),
    Pending = [ {map_get(Name, ByName), maps:get(Name, Queues, none)} || Name <- misfits(Entries, Goal) ],
    in_parallel(swapper(Generation, Job), Pending),

    %% This broker may not know yet of a queue on another one.
    HaveShapes = fun() -> misfits(Entries, Goal) =:= [] andalso ok end,
    HaveShapes() =:= ok orelse pause_if_due(Job),
    mqctl_errors:tolerate(fun() -> mqctl_errors:retry(HaveShapes, 20) end) =:= ok orelse
    mqctl_errors:fail("RabbitMQ did not give a queue the type, arguments or broker that it was declared with"),

    restore_bindings([ Binding || Entry <- Entries, Binding <- map_get(bindings, Entry) ]).


%% A fun takes all the variables around it to each worker, so these two are made apart.
swapper(Generation, Job) ->
    fun({Entry, Queue}) -> is_due(Job) orelse swap(Entry, Queue, Generation, map_get(goal, Job)) end.


restore_bindings(Bindings) ->
    in_parallel(fun(Binding) -> mqctl_bindings:restore([Binding]) end, Bindings).


swap(Entry, none, _Generation, Goal) ->
    declare(Entry, Goal);
swap(Entry, Queue, Generation, Goal) ->
    map_get(bindings, Entry) =:= [] orelse keep_exchanges(Entry, Generation),
    delete_empty(Queue),
    declare(Entry, Goal).


declare(Entry, whole) -> declare(Entry, old);
declare(Entry, Goal) -> mqctl_shapes:declare(map_get(name, Entry), map_get(Goal, Entry)).


%% An auto-delete exchange goes with its last binding, so the holding queue stands in.
keep_exchanges(Entry, Generation) ->
    Holding = mqctl_recreation_record:holding_name(map_get(name, Entry), Generation),
    case mqctl_bindings:from_auto_delete(map_get(bindings, Entry), Holding) of
        [] ->
            ok;
        Bindings ->
            rabbit_amqqueue:lookup(Holding) =/= {error, not_found} orelse
            mqctl_shapes:declare(Holding, map_get(holding, Entry)),
            mqctl_bindings:restore(Bindings)
    end.


%% A classic queue checks once more itself.
delete_empty(Queue) ->
    IsClassic = amqqueue:get_type(Queue) =:= rabbit_classic_queue,
    IsEmpty =
        case IsClassic of
            true -> rabbit_amqqueue:info(Queue, [messages]) =:= [{messages, 0}];
            false -> element(1, mqctl_recreation_check:contents(amqqueue:get_name(Queue))) =:= 0
        end,
    case IsEmpty andalso rabbit_amqqueue:delete(Queue, false, IsClassic, <<"mqctl">>) of
        {ok, _} -> ok;
        _ -> mqctl_errors:fail("`~ts` is not known to be empty", [mqctl_queues:title(Queue)])
    end.


fill(Entry, Holding, Queues, Job) ->
    Name = map_get(name, Entry),

    %% A queue that isn't durable goes when its broker restarts.
    is_map_key(Name, Queues) orelse
    begin
        declare(Entry, map_get(goal, Job)),
        mqctl_bindings:restore(map_get(bindings, Entry))
    end,
    move_all(Holding, Name, Job),
    delete_empty(map_get(Holding, Queues)).


%% The ones that exist, newest first.
holding_queues(Name, Generation, Queues) ->
    [ Holding
      || Each <- lists:seq(Generation, 1, -1),
         Holding <- [mqctl_recreation_record:holding_name(Name, Each)],
         is_map_key(Holding, Queues) ].


move_all(From, To, Job) ->
    move_all(From, To, Job, null).


move_all({resource, Vhost, queue, Name} = From, To, Job, MemoryBaseline) ->
    total(From) =:= 0 orelse
    begin
        pause_if_due(Job),
        Input = #{
                  <<"queue">> => #{
                                   <<"vhost">> => mqctl_text:from_bytes(Vhost),
                                   <<"name">> => mqctl_text:from_bytes(Name)
                                  },
                  <<"to">> => mqctl_text:from_bytes(element(4, To)),
                  <<"limit">> => 1 bsl 40,
                  <<"memoryBaseline">> => MemoryBaseline
                 },
        case near(From, fun() -> mqctl_move:move(Input) end) of
            #{moved := 0, obstacle := #{cause := Cause, queue := Queue}} -> wait(Cause, Queue);
            #{moved := 0} -> wait(withheld, mqctl_text:from_bytes(Name));
            #{memoryBaseline := Baseline} -> move_all(From, To, Job, Baseline)
        end
    end.


%% Runs the work on the queue's broker, because taking a message is a round trip. It gets a new
%% process, as a quorum queue would take a second client in the same one for a repeat of the first.
near(Name, Work) ->
    {ok, Queue} = rabbit_amqqueue:lookup(Name),
    Home = amqqueue:qnode(Queue),
    Broker = hd([ Home || Home =/= node(), lists:member(Home, peers()) ] ++ [node()]),
    case erpc:call(Broker, for_own_process(Work), 180000) of
        {ok, Result} -> Result;
        {failed, Reason} -> mqctl_errors:fail("~ts", [Reason])
    end.


%% Counts each queue once more, and lets the clients in.
finish(#{queues := Entries, limits := Limits, policies := Policies} = Record, Goal) ->
    Counts = [ {map_get(name, Entry), Before, total(map_get(name, Entry))}
               || Entry <- Entries, Before <- [map_get(messages, Entry)], is_integer(Before), Before > 0 ],

    Limits =:= none orelse mqctl_vhost_closure:reopen(Limits),
    Goal =:= old andalso mqctl_delivery_limit:clear(Policies),
    mqctl_recreation_record:clear(),
    ended(#{
            outcome => done,
            queues => length(Entries),
            messages => lists:sum([ After || {_, _, After} <- Counts ]),
            duplicates => lists:sum([ max(After - Before, 0) || {_, Before, After} <- Counts ]),
            shortfalls => [ #{queue => hd(mqctl_recreation_record:named([Name])), missing => Before - After}
                            || {Name, Before, After} <- Counts, After < Before ],
            closedMilliseconds => max(now_ms() - map_get(closed_at, Record), 0)
           }).


ended(Result) ->
    mqctl_watchdog:done(recreation, settle, [node() | nodes()]),
    Result.


%% Includes the queues that have only a durable record.
index() ->
    Queues = mqctl_queues:all(),
    maps:from_list(lists:zip(lists:map(fun amqqueue:get_name/1, Queues), Queues)).


total(Name) ->
    case mqctl_recreation_check:contents(Name) of
        {null, _} -> wait(silent, mqctl_text:from_bytes(element(4, Name)));
        {Count, _Bytes} -> Count
    end.


write(Record) ->
    mqctl_recreation_record:write(Record).


wait(Cause, Detail) ->
    throw({pause, #{outcome => waiting, cause => Cause, detail => Detail}}).


pause_if_due(Job) ->
    mqctl_limits:safe_point(),
    is_due(Job) andalso throw({pause, #{outcome => working}}).


is_due(Job) ->
    erlang:monotonic_time(second) >= map_get(deadline, Job).


now_ms() ->
    os:system_time(millisecond).


%% Waits for all workers even if one fails, so that none of them outlives the lock.
in_parallel(Work, Items) ->
    case workers(length(Items)) of
        1 -> lists:foreach(Work, Items);
        Count -> in_shares(Work, split(Items, length(Items) div Count + 1))
    end.


%% Each worker has a copy of this code, and takes about 10 MB. Together, they only get half of what
%% is left before the memory alarm.
workers(Items) ->
    lists:min([16, 1 + Items div 16, max(1, mqctl_memory:headroom() div 20000000)]).


in_shares(Work, Shares) ->
    Requests = [ erpc:send_request(node(), for_share(Work, Share)) || Share <- Shares ],
    Results = lists:map(fun erpc:receive_response/1, Requests),
    [ mqctl_errors:fail("~ts", [Reason]) || {failed, Reason} <- Results ].


for_share(Work, Share) ->
    for_own_process(fun() -> lists:foreach(Work, Share) end).


split([], _Size) ->
    [];
split(Items, Size) ->
    Share = lists:sublist(Items, Size),
    [Share | split(lists:nthtail(length(Share), Items), Size)].


%% The interpreter produces a lot of garbage, and is much faster with a large heap.
for_own_process(Work) ->
    fun() ->
            process_flag(min_heap_size, 200000),
            mqctl_errors:attempt(Work)
    end.
