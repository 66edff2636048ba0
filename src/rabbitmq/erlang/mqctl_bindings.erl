%% Bindings as tuples of their source exchange, routing key, destination and arguments.
-module(mqctl_bindings).

-export([from/1, to/1, describe/1]).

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
