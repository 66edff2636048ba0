%% Empties a classic queue of RabbitMQ 4, and prints each body on a line.
-module(drain).

-export([run/1]).


run(Name) ->
    {ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, list_to_binary(Name))),
    {ok, Count, _} = rabbit_amqqueue:stat(Queue),
    Take = fun(_) ->
                   {ok, _, {_, _, _, _, Message}, _} =
                       rabbit_queue_type:dequeue(
                         Queue, true, none, <<"e2e">>, rabbit_queue_type:init()),
                   [element(6, mc:protocol_state(Message)), $\n]
           end,
    io:put_chars(iolist_to_binary(lists:map(Take, lists:seq(1, Count)))).
