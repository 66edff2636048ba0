%% Gives converted queues a delivery limit, without touching any other queue or a user's policy.
%%
%% An operator policy applies on top of a queue's own policy and arguments, and the lower limit wins.
%% So a limit that the user sets later takes over.
-module(mqctl_delivery_limit).

-export([policies_for/1, set/2, clear/1]).

%% A virtual host, a policy's name, and its pattern.
-type policy() :: {binary(), binary(), binary()}.


%% A pattern has a limited size, so each policy names at most fifty queues.
-spec policies_for([tuple()]) -> [policy()].
policies_for([]) ->
    [];
policies_for([{resource, Vhost, _, _} | _] = Queues) ->
    Covered = lists:sublist([ Queue || Queue <- Queues, element(2, Queue) =:= Vhost ], 50),
    Escaped = [ re:replace(Name, "[][\\\\^$.|?*+(){}]", "\\\\&", [global]) || {_, _, _, Name} <- Covered ],
    Pattern = iolist_to_binary(["^(?:", lists:join("|", Escaped), ")$"]),
    Name = iolist_to_binary(io_lib:format("mqctl-delivery-limit-~8.16.0b", [erlang:crc32(Pattern)])),
    [{Vhost, Name, Pattern} | policies_for(Queues -- Covered)].


-spec set([policy()], pos_integer()) -> ok.
set(Policies, Limit) ->
    [ ok = rabbit_policy:set_op(Vhost,
                                Name,
                                Pattern,
                                [{<<"delivery-limit">>, Limit}],
                                -1000000,
                                <<"quorum_queues">>,
                                <<"mqctl">>)
      || {Vhost, Name, Pattern} <- Policies ],
    ok.


-spec clear([policy()]) -> ok.
clear(Policies) ->
    [ rabbit_policy:delete_op(Vhost, Name, <<"mqctl">>) || {Vhost, Name, _} <- Policies ],
    ok.
