%% Removes members from a Raft cluster, even if they were its majority. Khepri, the stream
%% coordinator and each quorum queue are such clusters.
-module(mqctl_raft).

-export([shrink/2, support/0]).


%% Reduces the named cluster to its members on these brokers, which must all respond. The caller has
%% to make sure that the other members never run again.
-spec shrink(atom(), [node(), ...]) -> ok.
shrink(Name, Brokers) ->
    Survivors = [ {Name, Broker} || Broker <- Brokers ],
    Descriptions = [ describe(Server) || Server <- Survivors ],
    {_Position, Best, Members} = lists:max(Descriptions),
    IsEditable = not lists:keymember(unknown, 1, Descriptions),

    case Members -- Survivors of
        [] -> ok;
        Lost when 2 * length(Lost) < length(Members) ->
            lists:foreach(fun(Server) -> remove(Best, Server) end, Lost);
        Lost -> force(Best, Members -- Lost, IsEditable)
    end.


%% What `shrink` can use to go on without a majority.
-spec support() -> tested | public | none.
support() ->
    code:ensure_loaded(ra_server_proc),
    case {can_edit_state(), mqctl_versions:can_shrink_raft_cluster()} of
        {true, _} -> tested;
        {false, true} -> public;
        {false, false} -> none
    end.


%% Whether `append_membership` does what this version of Ra itself does to change a membership. The
%% list covers the test images and the default image of each series.
can_edit_state() ->
    application:load(ra),
    {ok, Version} = application:get_key(ra, vsn),
    Known =
        ["1.1", "2.0", "2.2", "2.4", "2.6", "2.13", "2.14", "2.15", "2.16", "2.17", "3.1", "3.2"],
    lists:any(fun(Minor) -> lists:prefix(Minor ++ ".", Version) end, Known).


%% A member's position in the log is `unknown` unless its state is one that mqctl can edit.
describe(Server) ->
    case can_edit_state() andalso inspect(Server) of
        false ->
            {ok, Members, _Leader} = ra:members({local, Server}, 20000),
            {unknown, Server, Members};
        Description ->
            Description
    end.


%% Positions sort in the order that Raft compares logs. A leader is never behind its followers, even
%% if it was asked first. Returns `false` if the state lacks a field that `append_membership` needs.
inspect(Server) ->
    Caller = self(),
    Describe =
        fun(Role,
            #{
              log := Log,
              cluster := Cluster,
              current_term := _,
              cluster_index_term := {_, _},
              cluster_change_permitted := _
             }) ->
                {Index, Term} = ra_log:last_index_term(Log),
                {{Term, Role =:= leader, Index}, Server, maps:keys(Cluster)};
           (_Role, _OtherShape) ->
                false
        end,
    within(Server,
           fun(Role, State) ->
                   Caller ! {mqctl_member, Server, Describe(Role, State)},
                   State
           end),
    receive
        {mqctl_member, Server, Description} -> Description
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
force(Best, Survivors, IsEditable) ->
    case Survivors =:= [Best] andalso mqctl_versions:can_shrink_raft_cluster() of
        true ->
            ok = ra_server_proc:force_shrink_members_to_current_member(Best);
        false when IsEditable ->
            within(Best, fun(Role, State) -> append_membership(Best, Survivors, Role, State) end),
            ok = ra:trigger_election(Best);
        false ->
            mqctl_errors:fail("mqctl doesn't know this version of Ra, and Ra itself "
                              "cannot continue `~ts` with its ~b surviving members",
                              [element(1, Best), length(Survivors)])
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


%% Runs the fun in the member's process, which keeps its state if the fun fails. `inspect` checks
%% what the fun gets. The reply would be a copy of the whole queue, so it goes to a process that has
%% already exited.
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
