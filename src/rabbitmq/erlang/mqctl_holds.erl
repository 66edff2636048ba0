%% Keeps virtual hosts from starting until mqctl can start their queues in the right order.
%%
%% A queue expires its overdue messages the moment it starts, and by default RabbitMQ drops them if
%% their dead-letter target isn't running yet. The first thing a starting virtual host does is write
%% a marker file. If that is a directory, startup fails before it touches a queue, and the broker
%% boots without the virtual host. `unpack.sh` creates the same marker.
%%
%% The input lists each virtual host's `stages`, targets first. A stage consists of quorum `queues`
%% and `brokers` with classic queues.
-module(mqctl_holds).

-export([dirs/0, held/0, hold/1, release/1]).


%% The directory of each virtual host. Empty if this broker can't boot safely while one of them is
%% down.
-spec dirs() -> #{binary() => binary()}.
dirs() ->
    StopsBroker = lists:member(application:get_env(rabbit, vhost_restart_strategy, continue),
                               [stop_node, permanent]),
    PublishesAtBoot =
        lists:keymember(rabbitmq_delayed_message_exchange, 1, application:which_applications()),
    CanHold = not (StopsBroker orelse PublishesAtBoot orelse
                   rabbit_definitions:has_configured_definitions_to_load()),

    maps:from_list([ {mqctl_text:from_bytes(Vhost), mqctl_data_dir:vhost_name(Vhost)}
                     || CanHold, Vhost <- rabbit_vhost:list_names() ]).


%% The virtual hosts that are held on at least one running broker.
-spec held() -> [binary()].
held() ->
    Vhosts = rabbit_vhost:list_names(),
    lists:usort(
      [ Vhost
        || Broker <- mqctl_versions:running_members(),
           Dirs <- [call(Broker, lists, map, [fun rabbit_vhost:msg_store_dir_path/1, Vhosts])],
           {Vhost, Dir} <- lists:zip(Vhosts, Dirs),
           call(Broker, filelib, is_dir, [mqctl_data_dir:vhost_marker(Dir)]) ]).


%% Prepares for a shutdown of all brokers by stopping dead-letter sources while their targets are
%% still running.
-spec hold(map()) -> ok.
hold(#{<<"vhosts">> := Vhosts}) ->
    mqctl_watchdog:lock(),
    Brokers = mqctl_versions:running_members(),
    [ hold(Vhost, Stages, Brokers)
      || #{<<"name">> := Name, <<"stages">> := Stages} <- Vhosts,
         Vhost <- [mqctl_text:to_bytes(Name)],
         rabbit_vhost:exists(Vhost) ],
    ok.


hold(Vhost, Stages, Brokers) ->
    [ set_marker(Vhost, Broker) || Broker <- Brokers ],

    Queues = quorum_queues(Vhost),
    Stop = fun(Stage) ->
                   [ ra:stop_server(quorum_queues, member(Queue, Broker))
                     || Queue <- queues_in(Stage, Queues),
                        Broker <- mqctl_versions:member_brokers(Queue) ],
                   [ stop_vhost(Vhost, Broker) || Broker <- brokers_in(Stage, Brokers) ]
           end,
    lists:foreach(Stop, lists:reverse(Stages)).


set_marker(Vhost, Broker) ->
    Marker = marker(Vhost, Broker),
    call(Broker, file, delete, [Marker]),
    ok = call(Broker, filelib, ensure_dir, [filename:join(Marker, "any")]).


%% The virtual host's supervisor is linked to its parent, which would otherwise restart it.
stop_vhost(Vhost, Broker) ->
    Children = call(Broker, supervisor, which_children, [rabbit_vhost_sup_sup]),
    [ call(Broker, supervisor, terminate_child, [rabbit_vhost_sup_sup, Parent])
      || call(Broker, rabbit_vhost_sup_sup, is_vhost_alive, [Vhost]),
         {ok, Supervisor} <- [call(Broker, rabbit_vhost_sup_sup, get_vhost_sup, [Vhost])],
         {links, Links} <- [call(Broker, erlang, process_info, [Supervisor, links])],
         Parent <- Links,
         lists:keymember(Parent, 2, Children) ].


%% Starts every held virtual host, whether or not the input has stages for it. `brokers` is ordered
%% by copy time, newest first. Safe to retry after a failure or interruption.
-spec release(map()) -> ok.
release(#{<<"vhosts">> := Vhosts, <<"brokers">> := NewestFirst}) ->
    mqctl_watchdog:lock(),
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Running = mqctl_versions:running_members(),
    Named = [ Broker || Name <- NewestFirst, Broker <- Running, atom_to_binary(Broker) =:= Name ],
    length(Named) =:= length(NewestFirst) orelse
    mqctl_errors:fail("only ~b of ~b brokers running", [length(Named), length(NewestFirst)]),
    Brokers = Named ++ (Running -- Named),

    Order = maps:from_list([ {mqctl_text:to_bytes(Name), Stages}
                             || #{<<"name">> := Name, <<"stages">> := Stages} <- Vhosts ]),
    [ release(Vhost, maps:get(Vhost, Order, []), Brokers) || Vhost <- held() ],
    mqctl_watchdog:done(backup, release, [node()]).


release(Vhost, Stages, Brokers) ->
    [ recover_routes(Vhost, Broker) || Broker <- Brokers ],

    %% Queues that aren't in any stage don't send dead letters, but may receive them.
    Queues = quorum_queues(Vhost),
    start_queues(Vhost,
                 Queues -- lists:append([ queues_in(Stage, Queues) || Stage <- Stages ]),
                 Brokers),
    mqctl_errors:retry(fun() -> require_stream_leaders(Vhost) end, 40),

    Start = fun(Stage) ->
                    start_queues(Vhost, queues_in(Stage, Queues), Brokers),
                    [ start_vhost(Vhost, Broker) || Broker <- brokers_in(Stage, Brokers) ]
            end,
    lists:foreach(Start, Stages),
    [ start_vhost(Vhost, Broker) || Broker <- Brokers ].


%% Mnesia doesn't load exchanges and bindings until their virtual host starts, but here the quorum
%% queues need them sooner.
recover_routes(Vhost, Broker) ->
    Names = [ amqqueue:get_name(Queue)
              || Queue <- mqctl_queues:shared(), amqqueue:get_vhost(Queue) =:= Vhost ],
    mqctl_versions:uses_khepri() =:= true orelse
    call(Broker, rabbit_binding, recover, [call(Broker, rabbit_exchange, recover, [Vhost]), Names]).


%% One broker joins at a time, so that the first majority of each queue includes its newest copy.
start_queues(Vhost, Queues, Brokers) ->
    Join = fun(Broker, Earlier) ->
                   Local = [ mqctl_queues:current(Queue)
                             || Queue <- Queues,
                                lists:member(Broker, mqctl_versions:member_brokers(Queue)) ],
                   call(Broker, rabbit_quorum_queue, recover, [Vhost, Local]),

                   Started = Earlier ++ [Broker],
                   [ await_leader(Queue, Started) || Queue <- Local ],
                   Started
           end,
    lists:foldl(Join, [], Brokers).


%% A member drops dead letters unless it knows the leader, so check every member.
await_leader(Queue, Started) ->
    mqctl_limits:safe_point(),
    All = mqctl_versions:member_brokers(Queue),
    Members = [ member(Queue, Broker) || Broker <- Started, lists:member(Broker, All) ],

    Ask =
        fun() ->
                case [ Member || Member <- Members, element(1, ra:members(Member, 2000)) =/= ok ] of
                    [] ->
                        ok;
                    _Leaderless ->
                        %% Members that started empty don't call an election on their own.
                        mqctl_errors:tolerate(fun() -> ra:trigger_election(hd(Members)) end),
                        mqctl_errors:fail("the queue `~ts` has no leader",
                                          [mqctl_queues:title(Queue)])
                end
        end,
    2 * length(Members) > length(All) andalso mqctl_errors:retry(Ask, 5).


require_stream_leaders(Vhost) ->
    [ mqctl_errors:fail("the stream `~ts` has no leader", [mqctl_queues:title(Stream)])
      || Stream <- mqctl_queues:streams(),
         amqqueue:get_vhost(Stream) =:= Vhost,
         not lists:keymember(leader, 2, mqctl_queues:roles(mqctl_queues:current(Stream))) ],
    ok.


start_vhost(Vhost, Broker) ->
    call(Broker, file, del_dir, [marker(Vhost, Broker)]),
    call(Broker, rabbit_vhost_sup_sup, start_vhost, [Vhost]),

    call(Broker, rabbit_vhost_sup_sup, is_vhost_alive, [Vhost]) orelse
    mqctl_errors:fail("the virtual host `~ts` did not start on ~ts",
                      [mqctl_text:from_bytes(Vhost), Broker]).


marker(Vhost, Broker) ->
    mqctl_data_dir:vhost_marker(call(Broker, rabbit_vhost, msg_store_dir_path, [Vhost])).


quorum_queues(Vhost) ->
    [ Queue
      || Queue <- mqctl_queues:shared(),
         amqqueue:get_vhost(Queue) =:= Vhost,
         mqctl_queues:type(Queue) =:= quorum ].


queues_in(#{<<"queues">> := Names}, Queues) ->
    Wanted = [ mqctl_text:to_bytes(Name) || Name <- Names ],
    [ Queue || Queue <- Queues, lists:member(element(4, amqqueue:get_name(Queue)), Wanted) ].


brokers_in(#{<<"brokers">> := Names}, Brokers) ->
    [ Broker || Broker <- Brokers, lists:member(atom_to_binary(Broker), Names) ].


member(Queue, Broker) ->
    {element(1, amqqueue:get_pid(Queue)), Broker}.


%% No timeout, because a virtual host takes as long to start as its message store does.
call(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, infinity).
