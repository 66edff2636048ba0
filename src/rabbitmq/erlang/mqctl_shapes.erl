%% A queue's shape is all that it's declared with, and what RabbitMQ can't change afterward.
-module(mqctl_shapes).

-export([of_queue/1, requested/2, of_holding_queue/2, misfits/2]).
-export([preview/2, declare/2, try_out/2]).

%% Only a classic queue depends on its `broker`.
-type shape() :: #{
                   type := classic | quorum,
                   durable := boolean(),
                   auto_delete := boolean(),
                   arguments := list(),
                   broker := node()
                  }.
-type queue() :: tuple().
-type name() :: tuple().


-spec of_queue(queue()) -> shape().
of_queue(Queue) ->
    #{
      type => mqctl_queues:type(Queue),
      durable => amqqueue:is_durable(Queue),
      auto_delete => amqqueue:is_auto_delete(Queue),
      arguments => amqqueue:get_arguments(Queue),
      broker => amqqueue:qnode(Queue)
     }.


%% Applies a `broker` or an entry of a definitions file. What is `null` there stays as it is.
-spec requested(shape(), map()) -> shape().
requested(Old, Change) when is_map_key(<<"broker">>, Change) ->
    Old#{broker := binary_to_existing_atom(map_get(<<"broker">>, Change), utf8)};
requested(Old, Change) ->
    Field = fun(Key, Own) ->
                    case map_get(Key, Change) of
                        null -> map_get(Own, Old);
                        Text when is_binary(Text) -> binary_to_existing_atom(Text, utf8);
                        Flag -> Flag
                    end
            end,
    Type = Field(<<"type">>, type),
    Arguments = rabbit_misc:to_amqp_table(map_get(<<"arguments">>, Change)),

    %% Before RabbitMQ 3.13, a client is refused unless it leaves the type out just as the queue does.
    NamesType = Type =:= quorum orelse
        lists:keymember(<<"x-queue-type">>, 1, map_get(arguments, Old) ++ Arguments),
    Old#{
      type := Type,
      durable := Field(<<"durable">>, durable),
      auto_delete := Field(<<"autoDelete">>, auto_delete),
      arguments := lists:sort([ type_argument(Type) || NamesType ] ++ without_type(Arguments))
     }.


type_argument(Type) ->
    {<<"x-queue-type">>, longstr, atom_to_binary(Type, utf8)}.


without_type(Arguments) ->
    lists:sort(lists:keydelete(<<"x-queue-type">>, 1, Arguments)).


%% The queue that holds this one's messages in the meantime. It has as many copies, and a message
%% that expires in it goes where it would have gone anyway.
-spec of_holding_queue(queue(), node()) -> shape().
of_holding_queue(Queue, Broker) ->
    Type = mqctl_queues:type(Queue),
    Settings = mqctl_queues:settings(Queue),
    Route = [ {<<"x-", Key/binary>>, longstr, mqctl_text:to_bytes(map_get(Key, Settings))}
              || is_map_key(<<"dead-letter-exchange">>, Settings),
                 Key <- [<<"dead-letter-exchange">>, <<"dead-letter-routing-key">>],
                 is_map_key(Key, Settings) ],
    #{
      type => Type,
      durable => true,
      auto_delete => false,
      arguments => [type_argument(Type) | Route],
      broker => Broker
     }.


%% The names of the queues that are missing, or that weren't declared with exactly these shapes.
-spec misfits([{name(), shape()}], [queue()]) -> [name()].
misfits(Wanted, Queues) ->
    Column = fun(Function) -> lists:map(fun amqqueue:Function/1, Queues) end,
    Rows = lists:zip3(lists:zip3(Column(get_name), Column(get_type), Column(qnode)),
                      lists:zip(Column(is_durable), Column(is_auto_delete)),
                      Column(get_arguments)),
    Row = fun(Module) -> {{'$1', Module, '$5'}, {'$2', '$3'}, '$4'} end,
    Shape = fun(Type) ->
                    {'$1', #{type => Type, durable => '$2', auto_delete => '$3', arguments => '$4', broker => '$5'}}
            end,

    %% The broker only counts for a classic queue, and only while it's a member.
    Quorum = [{{'$1', '$2', '$3', '$4', quorum}}],
    OnBroker = [{{'$1', '$2', '$3', '$4', '$5'}}],
    Classic = [{{'$1', '$2', '$3', '$4', classic}}],
    Members = maps:from_list([ {Broker, true} || Broker <- mqctl_versions:members() ]),
    Match = fun(List, Clauses) -> ets:match_spec_run(List, ets:match_spec_compile(Clauses)) end,

    Expected = Match(Wanted,
                     [{Shape(quorum), [], Quorum},
                      {Shape(classic), [{is_map_key, '$5', {const, Members}}], OnBroker},
                      {Shape(classic), [], Classic}]),
    Actual = Match(Rows, [{Row(rabbit_quorum_queue), [], Quorum}, {Row(rabbit_classic_queue), [], OnBroker}]) ++
        Match(Rows, [{Row(rabbit_classic_queue), [], Classic}]),
    [ element(1, Misfit) || Misfit <- Expected -- Actual ].


%% A broker may have been forgotten since the shape was recorded.
home(Shape) ->
    Broker = map_get(broker, Shape),
    case lists:member(Broker, [node() | nodes()]) of
        true -> Broker;
        false -> lists:min(mqctl_versions:members())
    end.


%% The record that such a queue would have, with the policies that would apply to it.
-spec preview(name(), shape()) -> queue().
preview(Name, Shape) ->
    rabbit_policy:set(record(Name, Shape)).


record({resource, Vhost, queue, _} = Name, Shape) ->
    Module =
        case map_get(type, Shape) of
            classic -> rabbit_classic_queue;
            quorum -> rabbit_quorum_queue
        end,
    amqqueue:new(Name,
                 none,
                 map_get(durable, Shape),
                 map_get(auto_delete, Shape),
                 none,
                 map_get(arguments, Shape),
                 Vhost,
                 #{user => <<"mqctl">>},
                 Module).


%% Bypasses the virtual host's default type and the rules that choose a broker.
-spec declare(name(), shape()) -> ok.
declare(Name, Shape) ->
    Place =
        case map_get(type, Shape) of
            classic -> {ignore_location, home(Shape)};
            quorum -> node()
        end,
    case rabbit_queue_type:declare(record(Name, Shape), Place) of
        {Outcome, _Queue} when Outcome =:= new; Outcome =:= existing -> ok;
        Refusal -> refuse(Name, Refusal)
    end.


%% Declares and deletes a queue of this shape under another name, with all the checks that a client
%% gets.
-spec try_out(name(), shape()) -> ok.
try_out(Name, #{type := Type, durable := Durable, auto_delete := AutoDelete} = Shape) ->
    Trial = setelement(4, Name, <<"mqctl.holding.trial">>),
    Arguments = [type_argument(Type) | without_type(map_get(arguments, Shape))],
    Delete = fun(Queue) -> {ok, _} = rabbit_amqqueue:delete(Queue, false, false, <<"mqctl">>) end,

    [ Delete(Leftover) || {ok, Leftover} <- [rabbit_amqqueue:lookup(Trial)] ],
    Declare =
        fun() -> rabbit_amqqueue:declare(Trial, Durable, AutoDelete, Arguments, none, <<"mqctl">>) end,
    case mqctl_errors:tolerate(Declare) of
        {new, Queue} -> Delete(Queue);
        Refusal -> refuse(Name, Refusal)
    end,
    ok.


refuse({resource, Vhost, queue, Name}, Refusal) ->
    Reason =
        case Refusal of
            {protocol_error, _, Format, Arguments} -> io_lib:format(Format, Arguments);
            {'EXIT', {amqp_error, _, Explanation, _}} -> Explanation;
            {error, queue_limit_exceeded, Format, Arguments} -> io_lib:format(Format, Arguments);
            _ -> mqctl_errors:cause(Refusal)
        end,
    mqctl_errors:fail("RabbitMQ refuses to declare `~ts ~ts`: ~ts",
                      [mqctl_text:from_bytes(Vhost), mqctl_text:from_bytes(Name), Reason]).
