%% Ends the Erlang VMs in `Pods` at the same moment, like a power failure. A broker evaluates the
%% body of `run`.
-module(halt).

-export([run/1]).


-spec run([string()]) -> no_return().
run(Pods) ->
    IsChosen =
        fun(Node) ->
                lists:any(fun(Pod) -> lists:prefix("rabbit@" ++ Pod ++ ".", atom_to_list(Node)) end,
                          Pods)
        end,
    Chosen = lists:filter(IsChosen, [node() | nodes()]),

    %% Mnesia keeps its last transactions in memory for some seconds. With Khepri this call fails,
    %% and is not needed.
    rpc:multicall(Chosen, mnesia, sync_log, [], 10000),

    %% Ra saves the name of a new quorum queue up to a second after it's declared. A broker that
    %% ends sooner comes back with an empty member, even if it has confirmed messages.
    rpc:multicall(Chosen, dets, sync, [ra_directory_reverse], 10000),

    %% Each VM stands still before it ends, so that even on a busy machine none lives to see another
    %% go. This one waits until it has told the others.
    Halt = fun(Delay) ->
                   fun() ->
                           timer:sleep(Delay),
                           erts_debug:set_internal_state(available_internal_state, true),
                           erts_debug:set_internal_state(block, 4000),
                           erlang:halt(137, [{flush, false}])
                   end
           end,
    [ spawn(Node, Halt(0)) || Node <- Chosen, Node =/= node() ],
    spawn(Halt(1000)),
    timer:sleep(infinity).
