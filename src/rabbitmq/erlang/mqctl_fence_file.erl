%% The code in the fence file on a survivor's volume. Each Erlang VM evaluates that file before it
%% starts RabbitMQ, so this module depends on no other.
-module(mqctl_fence_file).

-export([keep_out/1]).


%% Blocks connections to and from these brokers by giving them a cookie that nobody knows.
-spec keep_out([node()]) -> term().
keep_out(Brokers) ->
    persistent_term:put(mqctl_fenced, Brokers),
    Cookie = binary_to_atom(base64:encode(crypto:strong_rand_bytes(24))),
    Close = fun() ->
                    Fenced = persistent_term:get(mqctl_fenced, []),
                    [ erlang:set_cookie(Broker, Cookie) || Broker <- Fenced ],
                    lists:foreach(fun erlang:disconnect_node/1, Fenced)
            end,

    %% Cookies only exist while distribution runs. RabbitMQ starts that twice early in its boot,
    %% first under a temporary name. No Raft member or metadata store is up until much later.
    %% `Close` gets its own process, because it fails if distribution stops in the meantime.
    Watch = fun Watch(false = _IsDistributed) ->
                    timer:sleep(1),
                    Watch(is_alive());
                Watch(true) ->
                    Distribution = monitor(process, net_kernel),
                    spawn(Close),
                    receive
                        {'DOWN', Distribution, _, _, _} -> Watch(false)
                    end
            end,
    case is_alive() of
        true -> Close();
        false -> spawn(fun() -> Watch(false) end)
    end.
