%% Runs the start gate's rule against every way in which a Mnesia cluster can go down. The model of
%% Mnesia is in `winner`; tests/e2e/drill/start_order.rs runs a sample on real brokers.
-module(start_gate_tests).

-include_lib("eunit/include/eunit.hrl").

%% `version` counts the metadata changes that a broker has.
-record(broker, {version = 0, running, events = []}).

-define(THREE, [a, b, c]).
-define(FIVE,  [a, b, c, d, e]).


stale_metadata_never_wins_test_() ->
    Check =
        fun(Members, Returns) ->
                [ ?assertEqual({Brokers, false},
                               {Brokers, is_stale(winner(Brokers, let_through(Brokers)), Brokers)})
                  || Outage <- outages(Members, Returns), Brokers <- [Outage, compacted(Outage)] ]
        end,
    {timeout, 300, fun() -> Check(?THREE, 2), Check(?FIVE, 0) end}.


%% This includes every orderly shutdown, and every crash with no change between the first broker to
%% go and the last.
brokers_only_wait_if_they_would_lose_something_test() ->
    [ ?assertEqual({Brokers, is_stale(winner(Brokers, Members), Brokers)},
                   {Brokers, winner(Brokers, let_through(Brokers)) =:= nobody})
      || Members <- [?THREE, ?FIVE], Brokers <- outages(Members, 0) ].


only_three_or_more_brokers_need_the_gate_test() ->
    Losses = fun(Members) ->
                     [ Brokers
                       || Brokers <- outages(Members, 2),
                          is_stale(winner(Brokers, Members), Brokers) ]
             end,
    ?assertEqual([], Losses([a, b])),
    ?assertNotEqual([], Losses(?THREE)).


doubtful_records_hold_a_broker_test() ->
    Standing =
        fun(Running, Events) ->
                'stale-start':standing(b,
                                       #{members => ?THREE, running => Running, events => Events})
        end,

    %% The lowest name came back, but may not have copied anything.
    ?assertEqual(ahead, Standing([b, c], [{down, a}, change, {up, a}])),
    ?assertEqual(ahead, Standing([b, c], [{down, a}, change, {up, a}, {down, a}])),
    %% The two waited together under a chart without this gate.
    ?assertEqual(ahead, Standing([a], [{down, a}, change, {up, a}])),

    ?assertEqual(ahead, Standing([b, c], [gap])),
    ?assertEqual(level, Standing(?THREE, [gap])).


a_container_restart_does_not_change_the_verdict_test() ->
    [ ?assertNot('stale-start':may_start(false, ahead, Current))
      || Current <- [last, ahead, level] ],
    ?assert('stale-start':may_start(false, level, ahead)),
    ?assertNot('stale-start':may_start(true, level, last)),
    ?assertNot('stale-start':may_start(false, last, level)).


only_a_current_peer_releases_a_broker_test() ->
    History = #{members => ?THREE, running => [b, c], events => [{down, a}, change]},
    Releases = fun(Peer, State) -> 'stale-start':is_safe_peer(b, History, {Peer, State}) end,

    ?assert(Releases(c, {serving, [c], [a, b]})),
    ?assert(Releases(c, {paused, [a, b]})),
    ?assert(Releases(a, {serving, [a, c], [b]})),

    ?assertNot(Releases(c, booting)),
    ?assertNot(Releases(c, {paused, [a]})),
    ?assertNot(Releases(c, {serving, {badrpc, timeout}, {badrpc, timeout}})),
    %% It was cut off while the other two went on.
    ?assertNot(Releases(a, {serving, [a], [b, c]})),
    ?assertNot(Releases(a, {paused, [b, c]})).


%% The brokers' files after every sequence of stops, with and without a change before each. Any
%% group can stop at once, and up to `Returns` times a stopped broker joins again.
outages(Members, Returns) ->
    outages(maps:from_keys(Members, #broker{running = Members}), Members, Returns).


outages(Brokers, [], _) ->
    [Brokers];
outages(Brokers, Up, Returns) ->
    Stops = [ outages(stop(Group, Before, Up), Up -- Group, Returns)
              || Before <- [Brokers, change(Brokers, Up)], [_ | _] = Group <- subsets(Up) ],
    Joins = [ outages(join(Name, change(Brokers, Up), Up), [Name | Up], Returns - 1)
              || Returns > 0, Name <- maps:keys(Brokers) -- Up ],
    lists:append(Stops ++ Joins).


change(Brokers, Up) ->
    update(Up,
           Brokers,
           fun(Broker) ->
                   log([change], Up, Broker#broker{version = Broker#broker.version + 1})
           end).


stop(Group, Brokers, Up) ->
    update(Up -- Group,
           Brokers,
           fun(Broker) -> log([ {down, Name} || Name <- Group ], Up -- Group, Broker) end).


join(Name, Brokers, Up) ->
    #broker{version = Version} = maps:get(hd(Up), Brokers),
    Running = [Name | Up],
    Events = [ {up, Peer} || Peer <- Running ] ++ [change],
    update(Running,
           Brokers,
           fun(Broker) -> log(Events, Running, Broker#broker{version = Version}) end).


log(Events, Running, Broker) ->
    Broker#broker{running = Running, events = Broker#broker.events ++ Events}.


update(Names, Brokers, Update) ->
    maps:merge(Brokers, maps:map(fun(_, Broker) -> Update(Broker) end, maps:with(Names, Brokers))).


%% Every few minutes, Mnesia reduces its log to the peers that are down.
compacted(Brokers) ->
    maps:map(
      fun(_, Broker) ->
              Broker#broker{events = [ {down, Peer} || Peer <- seen_down(Broker) ] ++ [change]}
      end,
      Brokers).


seen_down(#broker{events = Events}) ->
    Apply = fun({down, Peer}, Down) -> [Peer | Down];
               ({up, Peer}, Down) -> Down -- [Peer];
               (change, Down) -> Down
            end,
    lists:foldl(Apply, [], Events).


let_through(Brokers) ->
    Members = maps:keys(Brokers),
    [ Name
      || {Name, #broker{running = Running, events = Events}} <- maps:to_list(Brokers),
         Standing <- ['stale-start':standing(
                        Name, #{members => Members, running => Running, events => Events})],
         'stale-start':may_start(Name =:= a, Standing, Standing) ].


%% The broker whose copy Mnesia loads if these ones start.
winner(Brokers, Started) ->
    Members = maps:keys(Brokers),
    Last = [ Name || Name <- Started, Members -- seen_down(maps:get(Name, Brokers)) =:= [Name] ],
    case {Last, Members -- Started} of
        {[Name], _} -> Name;
        {[], []} -> lists:min(Members);
        {[], _Missing} -> nobody
    end.


is_stale(nobody, _) ->
    false;
is_stale(Name, Brokers) ->
    #broker{version = Loaded} = maps:get(Name, Brokers),
    lists:any(fun(#broker{version = Version}) -> Version > Loaded end, maps:values(Brokers)).


subsets([]) -> [[]];
subsets([First | Rest]) -> [ Prefix ++ Subset || Subset <- subsets(Rest), Prefix <- [[], [First]] ].
