%% Waits up to `Limit` seconds until this broker can stop without any queue losing its majority.
%%
%% pre-stop.sh evaluates the body of `run` inside the broker. Everything happens in one call,
%% because six CLI VMs in the container are enough to get the broker OOM-killed.
-module('pre-stop').

-export([run/1]).


-spec run(pos_integer()) -> atom().
run(Limit) ->
    %% Peers read this flag so that brokers that are all stopping together don't wait for each
    %% other.
    persistent_term:put(mqctl_stopping, true),
    Begin = erlang:monotonic_time(millisecond),
    Elapsed = fun() -> erlang:monotonic_time(millisecond) - Begin end,
    %% Computed here because the Erlang that ships with 3.10 doesn't allow min/2 in guards.
    Settled = min(Limit, 10) * 1000,

    %% Set by `kubectl annotate pod mqctl/stopping=true`, and exposed through the downward API.
    Told = fun() -> file:read_file("/mqctl/pod/stopping") =:= {ok, <<"true">>} end,

    %% Peers that are running and not about to stop.
    Staying =
        fun() ->
                Peers = rabbit_nodes:all_running() -- [node()],
                Flags = erpc:multicall(Peers, persistent_term, get, [mqctl_stopping, false], 2000),
                [ Peer || {Peer, {ok, false}} <- lists:zip(Peers, Flags) ]
        end,

    %% True if no quorum queue, stream or other Raft component needs this broker for its majority.
    IsSafeToStop = fun() -> rabbit_upgrade_preparation:await_online_quorum_plus_one(1000) end,

    %% Whether a queue that needs this broker is missing a member, so that waiting might help. It
    %% never will for a queue declared with one or two members. RabbitMQ 3.10 only checks quorum
    %% queues.
    IsShort = fun(Queue) ->
                      Arguments = amqqueue:get_arguments(Queue),
                      Sizes = [ Size
                                || {Key, _, Size} <- Arguments,
                                   lists:member(Key,
                                                [<<"x-quorum-initial-group-size">>,
                                                 <<"x-initial-cluster-size">>]) ],
                      hd(Sizes ++ [application:get_env(rabbit, quorum_cluster_size, 3)]) >= 3
              end,
    HasShortQueue =
        fun() ->
                Critical = [ catch Type:list_with_minimum_quorum()
                             || Type <- [rabbit_quorum_queue, rabbit_stream_queue] ],
                lists:any(IsShort, lists:append([ Queues || Queues <- Critical, is_list(Queues) ]))
        end,

    Verdict = fun() ->
                      Members = length(rabbit_nodes:all()),
                      Running = length(rabbit_nodes:all_running()),
                      Stay = length(Staying()),
                      Majority = Members div 2 + 1,
                      case {Told(), Stay} of
                          {true, _} -> told_to_stop;
                          {_, 0} -> nobody_stays;
                          _ when Members < 3 -> no_majority_to_keep;
                          _ ->
                              case Stay >= Majority andalso IsSafeToStop() of
                                  true -> safe_to_stop;
                                  false when Stay < Running - 1 -> others_stop_too;
                                  false when Running < Members -> critical;
                                  false ->
                                      case HasShortQueue() of
                                          true -> critical;
                                          false -> settling
                                      end
                              end
                      end
              end,

    Wait = fun Wait() ->
                   case {Verdict(), Elapsed()} of
                       {critical, Ms} when Ms < Limit * 1000 -> timer:sleep(500), Wait();
                       %% Brokers that are deleted together would wait for each other.
                       {others_stop_too,
                        Ms} when Ms < Limit * 1000, Ms < 60000 -> timer:sleep(500), Wait();
                       {settling, Ms} when Ms < Settled -> timer:sleep(500), Wait();
                       {Reason, Ms} ->
                           logger:notice("pre-stop: ~ts after ~b ms", [Reason, Ms]),
                           Reason
                   end
           end,

    %% Moves quorum queue leaders to the remaining brokers, so clients don't have to wait for an
    %% election.
    MoveLeaders =
        fun MoveLeaders() ->
                Stay = Staying(),
                Moves =
                    [ catch ra:transfer_leadership(Leader,
                                                   lists:nth(rand:uniform(length(Others)), Others))
                      || Queue <- rabbit_amqqueue:list_by_type(rabbit_quorum_queue),
                         {Name, _} <- [amqqueue:get_pid(Queue)],
                         {ok, Members, {_, Node} = Leader} <- [ra:members({Name, node()})],
                         Node =:= node(),
                         [_ | _] = Others <- [[ Member
                                                || {_, Peer} = Member <- Members,
                                                   lists:member(Peer, Stay) ]] ],
                case Moves of
                    [] -> logger:notice("pre-stop: queue leaders moved after ~b ms", [Elapsed()]);
                    _ -> timer:sleep(200), MoveLeaders()
                end
        end,

    case rabbit:is_running() andalso Wait() of
        false -> not_running;
        Outcome when Outcome =:= safe_to_stop; Outcome =:= settling ->
            {Mover, Monitor} = spawn_monitor(MoveLeaders),
            receive
                {'DOWN', Monitor, _, _, _} -> ok
            after
                max(0, min(Settled, Limit * 1000 - Elapsed())) ->
                    exit(Mover, kill)
            end,
            Outcome;
        Outcome -> Outcome
    end.
