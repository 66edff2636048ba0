%% Keeps the clients of all protocols out of virtual hosts, with a connection limit of zero. The
%% limit is part of the cluster's metadata, so it outlasts a broker's restart.
-module(mqctl_vhost_closure).

-export([limits/1, close/1, reopen/1, connections/1]).

%% The connection limit of each virtual host, or `none`.
-type limits() :: [{binary(), integer() | none}].


%% Save these before `close`.
-spec limits([binary()]) -> limits().
limits(Vhosts) ->
    [ {Vhost, proplists:get_value(<<"max-connections">>, all_limits(Vhost), none)}
      || Vhost <- Vhosts ].


all_limits(Vhost) ->
    rabbit_data_coercion:to_proplist(rabbit_vhost_limit:list(Vhost)).


%% Returns once all brokers refuse new connections, and the open ones are gone. Costs little if
%% that's already so.
-spec close([binary()]) -> ok.
close(Vhosts) ->
    Open = [ Vhost || {Vhost, Limit} <- limits(Vhosts), Limit =/= 0 ],
    [ set_limit(Vhost, 0) || Vhost <- Open ],

    Refuses = fun(Broker, Vhost) ->
                      erpc:call(Broker, rabbit_vhost_limit, is_over_connection_limit, [Vhost], 5000)
              end,
    [ mqctl_errors:retry(fun() -> {true, 0} = Refuses(Broker, Vhost), ok end, 20)
      || Broker <- mqctl_versions:running_members(), Vhost <- Vhosts ],

    %% A client that has just passed the limit isn't listed yet.
    Open =:= [] orelse timer:sleep(100),
    disconnect(Vhosts).


disconnect(Vhosts) ->
    case connections(Vhosts) of
        [] ->
            ok;
        Pids ->
            mqctl_limits:safe_point(),
            mqctl_connections:close_all(Pids, <<"mqctl is recreating queues; try again shortly">>),
            disconnect(Vhosts)
    end.


%% Leaves out stream clients, which can only reach streams.
-spec connections([binary()]) -> [pid()].
connections(Vhosts) ->
    Add = fun(Connections, Found) ->
                  [ proplists:get_value(pid, Facts)
                    || Facts <- Connections,
                       lists:member(proplists:get_value(vhost, Facts), Vhosts),
                       proplists:get_value(protocol, Facts) =/= <<"stream">> ] ++ Found
          end,
    mqctl_connections:alive(
      [ Pid
        || Broker <- mqctl_versions:running_members(),
           Pid <- mqctl_metrics:fold_facts(Broker, connection_created, Add, []) ]).


-spec reopen(limits()) -> ok.
reopen(Limits) ->
    [ set_limit(Vhost, Limit) || {Vhost, Limit} <- Limits, rabbit_vhost:exists(Vhost) ],
    ok.


set_limit(Vhost, Limit) ->
    Current = all_limits(Vhost),
    Others = lists:keydelete(<<"max-connections">>, 1, Current),
    case [ {<<"max-connections">>, Limit} || Limit =/= none ] ++ Others of
        Current -> ok;
        [] -> ok = rabbit_vhost_limit:clear(Vhost, <<"mqctl">>);
        Limits -> ok = rabbit_vhost_limit:set(Vhost, Limits, <<"mqctl">>)
    end.
