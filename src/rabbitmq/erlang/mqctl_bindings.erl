%% Bindings as tuples of their source exchange, routing key, destination and arguments.
-module(mqctl_bindings).

-export([from/1, to/1, describe/1]).
-export([by_destination/1, from_auto_delete/2, restore/1]).

-type binding() :: {Source :: tuple(), Key :: binary(), Destination :: tuple(), list()}.


-spec from(tuple()) -> [binding()].
from(Exchange) ->
    describe(rabbit_binding:list_for_source(Exchange)).


%% Includes a queue's implicit binding to the default exchange.
-spec to(tuple()) -> [binding()].
to(Destination) ->
    describe(rabbit_binding:list_for_destination(Destination)).


%% Takes RabbitMQ's records.
-spec describe([tuple()]) -> [binding()].
describe(Records) ->
    Items = [vhost, source_name, routing_key, destination_kind, destination_name, arguments],
    Facts =
        lists:zipwith(fun rabbit_binding:info/2, Records, lists:duplicate(length(Records), Items)),
    Pattern = lists:zip(Items, ['$1', '$2', '$3', '$4', '$5', '$6']),
    Binding = {{{{resource, '$1', exchange, '$2'}}, '$3', {{resource, '$1', '$4', '$5'}}, '$6'}},
    mqctl_columns:match(Facts, {Pattern, [], [Binding]}).


%% RabbitMQ's records of the explicit bindings in these virtual hosts. Asking for each destination
%% would scan all bindings each time.
-spec by_destination([binary()]) -> #{tuple() => [tuple()]}.
by_destination(Vhosts) ->
    Records = lists:flatmap(fun rabbit_binding:list/1, Vhosts),
    Explicit = {{{{resource, '_', '_', '$1'}, '_', '$2', '_'}, '$3'}, [{'=/=', '$1', <<>>}], [{{'$2', '$3'}}]},
    mqctl_columns:group(mqctl_columns:match(lists:zip(describe(Records), Records), Explicit)).


%% Copies of the records whose exchange is auto-delete, with another destination.
-spec from_auto_delete([tuple()], tuple()) -> [tuple()].
from_auto_delete(Records, Other) ->
    [ list_to_tuple([ case Field of Destination -> Other; _ -> Field end || Field <- tuple_to_list(Record) ])
      || {Record, {Source, _, Destination, _}} <- lists:zip(Records, describe(Records)),
         {ok, Exchange} <- [rabbit_exchange:lookup(Source)],
         rabbit_exchange:info(Exchange, [auto_delete]) =:= [{auto_delete, true}] ].


%% Adds the records that are missing. An exchange that isn't durable may be gone after a restart.
-spec restore([tuple()]) -> ok.
restore(Records) ->
    [ mqctl_errors:fail("RabbitMQ refuses a binding of `~ts`: ~ts",
                        [mqctl_text:from_bytes(element(4, Destination)), mqctl_errors:cause(Result)])
      || Record <- Records,
         Result <- [rabbit_binding:add(Record, <<"mqctl">>)],
         Result =/= ok,
         {Source, _, Destination, _} <- describe([Record]),
         rabbit_exchange:lookup(Source) =/= {error, not_found} ],
    ok.
