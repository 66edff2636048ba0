%% The part of benches/move that runs in the broker: fills a queue, and prints the seconds in which a shovel empties it.
-module(move_reference).

-export([run/2]).


run(Type, Count) ->
    [First, Second | _] =
        [ element(2, rabbit_amqqueue:declare(Name, true, false, [{<<"x-queue-type">>, longstr, Type}], none, <<"bench">>))
          || Number <- "1234", Name <- [rabbit_misc:r(<<"/">>, queue, <<Type/binary, Number>>)] ],
    AwaitFull = fun Await(Queue) ->
                        timer:sleep(50),
                        element(2, rabbit_amqqueue:stat(Queue)) >= Count orelse Await(Queue)
                end,

    Content = rabbit_basic:build_content(rabbit_basic:properties([{delivery_mode, 2}]), binary:copy(<<"x">>, 200)),
    {ok, Message} = mc_amqpl:message(rabbit_misc:r(<<"/">>, exchange, <<>>), <<"key">>, Content),
    [ rabbit_queue_type:deliver([First], Message, #{}, stateless) || _ <- lists:seq(1, Count) ],
    AwaitFull(First),

    Shovel = [{<<"src-uri">>, <<"amqp://">>},
              {<<"src-queue">>, <<Type/binary, "1">>},
              {<<"dest-uri">>, <<"amqp://">>},
              {<<"dest-queue">>, <<Type/binary, "2">>}],
    ok = rabbit_runtime_parameters:set(<<"/">>, <<"shovel">>, Type, Shovel, none),
    {Microseconds, true} = timer:tc(AwaitFull, [Second]),
    Microseconds / 1000000.
