%% Damages the queues of the ledger. A broker evaluates the body of `run`.
-module(queues).

-export([run/1]).


-spec run(term()) -> ok.
run(Damage) ->
    Broker = fun(Ordinal) ->
                     list_to_atom(re:replace(atom_to_list(node()),
                                             "mq-[0-9]",
                                             "mq-" ++ integer_to_list(Ordinal),
                                             [{return, list}]))
             end,
    Process =
        fun(Name) ->
                {ok, Queue} =
                    rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, list_to_binary(Name))),
                amqqueue:get_pid(Queue)
        end,
    Member = fun(Ordinal) -> {element(1, Process("quorum")), Broker(Ordinal)} end,

    %% Kills a process whenever it is back, until its supervisor has given up for two seconds.
    Crash = fun(Find) ->
                    Repeat = fun Repeat(Killed, Misses) ->
                                     timer:sleep(20),
                                     case catch Find() of
                                         Pid when is_pid(Pid), Pid =/= Killed ->
                                             exit(Pid, kill),
                                             Repeat(Pid, 0);
                                         _ when Misses < 100 ->
                                             Repeat(Killed, Misses + 1);
                                         _ ->
                                             ok
                                     end
                             end,
                    Repeat(none, 0)
            end,

    StopProcesses =
        fun() ->
                Crash(fun() -> Process("classic.mq-0") end),
                [ ra:stop_server(quorum_queues, Member(Ordinal)) || Ordinal <- [1, 2] ],
                [ ra:stop_server(coordination, {rabbit_stream_coordinator, Broker(Ordinal)})
                  || Ordinal <- [0, 1, 2] ],
                exit(Process("stream"), kill)
        end,

    DeleteMember = fun(Ordinal) -> ra:force_delete_server(quorum_queues, Member(Ordinal)) end,

    StopVirtualHost =
        fun() ->
                %% RabbitMQ 4 would start the virtual host again in its first minutes.
                [ rpc:call(Broker(Ordinal), rabbit_vhosts, disable_reconciliation, [])
                  || Ordinal <- [0, 1, 2] ],
                Crash(
                  fun() ->
                          Store = rabbit_vhost_msg_store:vhost_store_pid(<<"/">>,
                                                                         msg_store_persistent),
                          %% RabbitMQ deadlocks if the store crashes while the virtual host starts.
                          %% Its supervisor answers after the start.
                          [ supervisor:which_children(Host)
                            || {_, Host, _, _} <- supervisor:which_children(rabbit_vhost_sup_sup) ],
                          Store
                  end)
        end,

    StopRaft = fun() -> supervisor:terminate_child(ra_systems_sup, quorum_queues) end,

    case Damage of
        stop_processes -> StopProcesses();
        {delete_members, Ordinals} -> lists:foreach(DeleteMember, Ordinals);
        stop_virtual_host -> StopVirtualHost();
        stop_raft -> StopRaft()
    end,
    ok.
