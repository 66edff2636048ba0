%% Declares durable classic queues on the brokers with these ordinals, whatever the chart's rule for
%% placing them, and binds each to `amq.direct` with its name as the key.
-module(declare).

-export([run/1]).


run(Queues) ->
    Brokers = lists:sort([node() | nodes()]),
    Resource = fun(Kind, Name) -> rabbit_misc:r(<<"/">>, Kind, list_to_binary(Name)) end,
    Direct = Resource(exchange, "amq.direct"),
    Declare =
        fun({Name, Ordinal, Arguments}) ->
                Queue = Resource(queue, Name),
                Table = [{<<"x-queue-type">>, longstr, <<"classic">>} | Arguments],
                Place = {ignore_location, lists:nth(Ordinal + 1, Brokers)},
                {new, _} = rabbit_amqqueue:declare(Queue, true, false, Table, none, <<"e2e">>, Place),
                ok = rabbit_binding:add({binding, Direct, list_to_binary(Name), Queue, []}, <<"e2e">>)
        end,
    lists:foreach(Declare, Queues).
