%% Before a broker starts on a blank volume, asks its peers whether they still consider it a cluster
%% member.
%%
%% peer-check.sh runs this with escript. It exits with 0 if they don't, 10 if they do, and 11 if it
%% can't tell. Before Erlang 27, escript interprets this file and can't evaluate `fun name/1`.
-module('peer-check').

-export([main/1]).

%% How long to wait for unresponsive peers. After a full shutdown, they start at the same time as
%% this pod.
-define(TIMEOUT_SECONDS,   120).
-define(CALL_MILLISECONDS, 10000).


-spec main([string()]) -> no_return().
main([Broker | Peers]) ->
    register(peer_check, self()),
    Deadline = erlang:monotonic_time(second) + ?TIMEOUT_SECONDS,
    Decide = fun() ->
                     peer_check !
                         decide(list_to_atom(Broker),
                                [ list_to_atom(Peer) || Peer <- Peers ],
                                Deadline)
             end,
    spawn_link(Decide),

    %% The verdict can also come from a peer's own check.
    receive
        all_blank ->
            First = lists:min([Broker | Peers]),
            First =:= Broker orelse wait_for_first(list_to_atom(First), Deadline),
            halt(0);
        new ->
            halt(0);
        member ->
            halt(10);
        unknown ->
            halt(11)
    end.


%% A new broker joins the oldest one that it can reach, which may be itself. If they all started at
%% once, two of them could each form a cluster. So the others only start once they can reach the
%% first.
%% Source: rabbitmq-server, `rabbit_peer_discovery`.
wait_for_first(First, Deadline) ->
    case net_kernel:connect_node(First) =:= true orelse erlang:monotonic_time(second) > Deadline of
        true ->
            ok;
        false ->
            timer:sleep(250),
            wait_for_first(First, Deadline)
    end.


decide(Broker, Peers, Deadline) ->
    Answers = [ ask(Broker, Peer) || Peer <- Peers ],
    IsLate = erlang:monotonic_time(second) > Deadline,

    case {lists:member(member, Answers), lists:member(not_member, Answers), lists:usort(Answers)} of
        {true, _, _} ->
            member;
        {_, true, _} ->
            new;
        {_, _, [blank]} ->
            %% This is a fresh install. Tell the waiting peers, because this pod won't respond again
            %% until its broker is up.
            rpc:multicall(
              [ check_of(Peer) || Peer <- Peers ], erlang, send, [peer_check, all_blank], 2000),
            all_blank;
        _ when IsLate ->
            unknown;
        _ ->
            timer:sleep(1000),
            decide(Broker, Peers, Deadline)
    end.


%% Only a fully booted broker can rule out membership. One that is still booting may not have read
%% its metadata yet.
ask(Broker, Peer) ->
    case net_kernel:connect_node(Peer) of
        true ->
            IsRunning = call(Peer, rabbit, is_running, []),
            HasBooted = has_booted(Peer),
            Members = members(Peer),
            case lists:member(Broker, Members) of
                true -> member;
                false when IsRunning =:= true, Members =/= [] -> not_member;
                false when HasBooted =:= false -> blank;
                false -> unknown
            end;
        _ ->
            case call(check_of(Peer), erlang, whereis, [peer_check]) of
                Check when is_pid(Check) -> blank;
                _ -> unknown
            end
    end.


%% RabbitMQ writes this file on every boot, after joining its cluster.
has_booted(Peer) ->
    case call(Peer, rabbit_guid, filename, []) of
        File when is_list(File) -> call(Peer, filelib, is_file, [File]);
        _ -> unknown
    end.


%% Reads the metadata stores directly. RabbitMQ's own functions depend on feature flags, which
%% aren't available while a broker is booting.
members(Peer) ->
    case call(Peer, mnesia, system_info, [is_running]) of
        yes -> members_in_mnesia(Peer);
        _ -> members_in_khepri(Peer)
    end.


%% Mnesia can also run alongside Khepri, with the local node as its only member.
members_in_mnesia(Peer) ->
    case call(Peer, mnesia, system_info, [db_nodes]) of
        [Peer] -> [Peer | members_in_khepri(Peer)];
        Members when is_list(Members) -> Members;
        _ -> []
    end.


members_in_khepri(Peer) ->
    case call(Peer, ra, members, [{local, {rabbitmq_metadata, Peer}}]) of
        {ok, Servers, _Leader} -> [ Member || {_, Member} <- Servers ];
        _ -> []
    end.


%% The Erlang node that runs this module in a peer's pod.
check_of(Peer) ->
    [_, Host] = string:split(atom_to_list(Peer), "@"),
    list_to_atom("peer-check@" ++ Host).


call(Node, Module, Function, Arguments) ->
    rpc:call(Node, Module, Function, Arguments, ?CALL_MILLISECONDS).
