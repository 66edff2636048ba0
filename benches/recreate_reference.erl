%% The part of benches/recreate that runs in the broker. It fills the classic queue `Name`, and prints
%% the seconds in which a shovel moves as many messages from a classic queue to one of this type.
-module(recreate_reference).

-export([run/3]).


run(Name, Type, Count) ->
    Declare = fun(Own, Kind) ->
                      Resource = rabbit_misc:r(<<"/">>, queue, Own),
                      Arguments = [{<<"x-queue-type">>, longstr, Kind}],
                      element(2, rabbit_amqqueue:declare(Resource, true, false, Arguments, none, <<"bench">>))
              end,
    AwaitFull = fun Await(Queue) ->
                        timer:sleep(50),
                        element(2, rabbit_amqqueue:stat(Queue)) >= Count orelse Await(Queue)
                end,

    Content = rabbit_basic:build_content(rabbit_basic:properties([{delivery_mode, 2}]),
                                         binary:copy(<<"x">>, 200)),
    {ok, Message} = mc_amqpl:message(rabbit_misc:r(<<"/">>, exchange, <<>>), <<"key">>, Content),
    Fill = fun(Queue) ->
                   Publish = fun(_) -> rabbit_queue_type:deliver([Queue], Message, #{}, stateless) end,
                   lists:foreach(Publish, lists:seq(1, Count)),
                   AwaitFull(Queue)
           end,

    Source = Declare(<<"source">>, <<"classic">>),
    Target = Declare(<<"target">>, Type),
    Fill(Source),
    Shovel = [{<<"src-uri">>, <<"amqp://">>},
              {<<"src-queue">>, <<"source">>},
              {<<"dest-uri">>, <<"amqp://">>},
              {<<"dest-queue">>, <<"target">>}],
    ok = rabbit_runtime_parameters:set(<<"/">>, <<"shovel">>, Name, Shovel, none),
    {Microseconds, true} = timer:tc(AwaitFull, [Target]),

    ok = rabbit_runtime_parameters:clear(<<"/">>, <<"shovel">>, Name, <<"bench">>),
    [ {ok, _} = rabbit_amqqueue:delete(Queue, false, false, <<"bench">>) || Queue <- [Source, Target] ],
    Fill(Declare(Name, <<"classic">>)),
    Microseconds / 1000000.
