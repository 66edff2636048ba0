%% Removes the arguments from the record of a queue. Its process keeps its limit, and refuses
%% messages that seem to fit.
-module(hide_limits).

-export([run/1]).


run(Name) ->
    Resource = rabbit_misc:r(<<"/">>, queue, list_to_binary(Name)),
    Update = fun() ->
                     rabbit_amqqueue:update(Resource,
                                            fun(Queue) -> amqqueue:set_arguments(Queue, []) end)
             end,
    case rabbit_misc:version() of
        "3.10." ++ _ -> mnesia:transaction(Update);
        _ -> Update()
    end.
