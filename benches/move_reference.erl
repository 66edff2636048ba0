%% The part of benches/move that runs in the broker: fills a queue, and prints the seconds in which
%% a shovel empties it.
-module(move_reference).

-export([run/4]).


run(Prefix, Type, Count, Bytes) ->
    [First, Second | _] =
        [ element(2,
                  rabbit_amqqueue:declare(
                    Name, true, false, [{<<"x-queue-type">>, longstr, Type}], none, <<"bench">>))
          || Number <- "1234", Name <- [rabbit_misc:r(<<"/">>, queue, <<Prefix/binary, Number>>)] ],
    AwaitFull = fun Await(Queue) ->
                        timer:sleep(50),
                        element(2, rabbit_amqqueue:stat(Queue)) >= Count orelse Await(Queue)
                end,

    Content = rabbit_basic:build_content(rabbit_basic:properties([{delivery_mode, 2}]),
                                         binary:copy(<<"x">>, Bytes)),
    {ok, Message} = mc_amqpl:message(rabbit_misc:r(<<"/">>, exchange, <<>>), <<"key">>, Content),

    %% Without the pause and the smaller prefetch, large messages would raise a memory alarm.
    Publish = fun(_) ->
                      rabbit_queue_type:deliver([First], Message, #{}, stateless),
                      timer:sleep(Bytes div 50000)
              end,
    lists:foreach(Publish, lists:seq(1, Count)),
    AwaitFull(First),

    Shovel = [{<<"src-uri">>, <<"amqp://">>},
              {<<"src-queue">>, <<Prefix/binary, "1">>},
              {<<"src-prefetch-count">>, min(1000, 150000000 div Bytes)},
              {<<"dest-uri">>, <<"amqp://">>},
              {<<"dest-queue">>, <<Prefix/binary, "2">>}],
    ok = rabbit_runtime_parameters:set(<<"/">>, <<"shovel">>, Prefix, Shovel, none),
    {Microseconds, true} = timer:tc(AwaitFull, [Second]),
    Microseconds / 1000000.
