%% Removes members from a Raft cluster, even if they were its majority. Khepri, the stream
%% coordinator and each quorum queue are such clusters.
-module(mqctl_raft).

-export([shrink/2]).


%% Reduces the named cluster to its members on these brokers, which must all respond. The caller has
%% to make sure that the other members never run again.
-spec shrink(atom(), [node(), ...]) -> ok.
shrink(Name, Brokers) ->
    Survivors = [ {Name, Broker} || Broker <- Brokers ],
    {_Position, Best, Members} = lists:max([ describe(Server) || Server <- Survivors ]),

    case Members -- Survivors of
        [] -> ok;
        Lost when 2 * length(Lost) < length(Members) ->
            lists:foreach(fun(Server) -> remove(Best, Server) end, Lost);
        Lost -> force(Best, Members -- Lost)
    end.


%% Positions sort in the order that Raft compares logs. A leader is never behind its followers, even
%% if it was asked first.
describe(Server) ->
    Caller = self(),
    Report =
        fun(Role, #{log := Log, cluster := Cluster} = State) ->
                {Index, Term} = ra_log:last_index_term(Log),
                Caller !
                    {mqctl_member, {{Term, Role =:= leader, Index}, Server, maps:keys(Cluster)}},
                State
        end,
    within(Server, Report),
    receive
        {mqctl_member, {_, Server, _} = Description} -> Description
    end.


%% A cluster accepts one membership change at a time, and none right after an election.
remove(Survivor, Lost) ->
    Remove = fun() ->
                     case ra:remove_member(Survivor, Lost) of
                         {error, not_member} -> ok;
                         Result -> element(1, Result)
                     end
             end,
    mqctl_errors:retry(Remove, 20).


%% Ra can only force a cluster down to one member, and not at all before RabbitMQ 3.12.
force(Best, Survivors) ->
    case Survivors =:= [Best] andalso mqctl_versions:can_shrink_raft_cluster() of
        true ->
            ok = ra_server_proc:force_shrink_members_to_current_member(Best);
        false ->
            within(Best, fun(Role, State) -> append_membership(Best, Survivors, Role, State) end),
            ok = ra:trigger_election(Best)
    end.


%% A membership takes effect as soon as it's in a member's log. The other survivors still count the
%% lost members, so only this one can win the election, and they then copy its log.
%% Source: the Raft paper, section 6; seen with RabbitMQ 3.10, 4.0 and 4.3.
append_membership({Name, _} = Server, Survivors, Role, State) ->
    #{log := Log, current_term := Term, cluster := Old, cluster_index_term := {OldIndex, OldTerm}} =
        State,
    New = maps:with(Survivors, Old),
    Index = ra_log:next_index(Log),

    %% Otherwise only an election would update this cache.
    Role =:= leader andalso ra_leaderboard:record(Name, Server, Survivors),

    State#{
      log := ra_log:append({Index, Term, {'$ra_cluster_change', #{}, New, noreply}}, Log),
      cluster := New,
      cluster_index_term := {Index, Term},
      cluster_change_permitted := false,
      previous_cluster => {OldIndex, OldTerm, Old}
     }.


%% Runs the fun in the member's process, which keeps its state if the fun fails. The reply would be
%% a copy of the whole queue, so it goes to a process that has already exited.
within({_, Broker} = Server, Change) ->
    Caller = self(),
    Request = monitor(process, Server),
    Apply = fun({Role, Data}) ->
                    Changed = setelement(3, Data, Change(Role, element(3, Data))),
                    Caller ! Request,
                    {Role, Changed}
            end,
    Exited = erpc:call(Broker, erlang, spawn, [erlang, node, []], 5000),
    Server ! {system, {Exited, Request}, {replace_state, Apply}},

    receive
        Request -> demonitor(Request, [flush]);
        {'DOWN', Request, _, _, _} ->
            mqctl_errors:fail("a Raft member on `~s` is not running", [Broker])
    after
        20000 ->
            mqctl_errors:fail("a Raft member on `~s` did not respond", [Broker])
    end.
