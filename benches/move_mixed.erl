%% The part of benches/move that fills an empty queue with messages whose average size says nothing.
%% Returns their number.
-module(move_mixed).

-export([run/1]).


run(Name) ->
    {ok, Queue} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, Name)),
    Send = fun(HeaderBytes, BodyBytes) ->
                   Headers = [{<<"padding">>, longstr, crypto:strong_rand_bytes(HeaderBytes)}],
                   Properties = rabbit_basic:properties([{delivery_mode, 2}, {headers, Headers}]),
                   Content =
                       rabbit_basic:build_content(Properties, crypto:strong_rand_bytes(BodyBytes)),
                   {ok, Message} =
                       mc_amqpl:message(rabbit_misc:r(<<"/">>, exchange, <<>>), <<"key">>, Content),
                   rabbit_queue_type:deliver([Queue], Message, #{}, stateless),

                   %% Without a pause, the backlog would leave memory behind that the move could use
                   %% unnoticed.
                   timer:sleep((HeaderBytes + BodyBytes) div 50000)
           end,
    Sizes = lists:duplicate(60, {0, 15000000}) ++ lists:duplicate(1000, {120000, 1}) ++
        lists:duplicate(20000, {0, 5}),
    [ Send(HeaderBytes, BodyBytes) || {HeaderBytes, BodyBytes} <- Sizes ],

    AwaitFull = fun Await() ->
                        timer:sleep(1000),
                        element(2, rabbit_amqqueue:stat(Queue)) >= length(Sizes) orelse Await()
                end,
    AwaitFull(),
    length(Sizes).
