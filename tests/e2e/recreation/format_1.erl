%% Stores a record in format 1, as a kill would have left it after `orders` was deleted and before it
%% was declared as a quorum queue. Don't change this: every later mqctl has to be able to finish it.
-module(format_1).

-export([run/1]).


run(Messages) ->
    Name = {resource, <<"/">>, queue, <<"orders">>},
    Shape = fun(Type) ->
                    #{
                      type => Type,
                      durable => true,
                      auto_delete => false,
                      arguments => [{<<"x-queue-type">>, longstr, atom_to_binary(Type)}],
                      broker => node()
                     }
            end,
    Queue = #{
              name => Name,
              old => Shape(classic),
              new => Shape(quorum),
              holding => Shape(classic),
              bindings => [{binding, {resource, <<"/">>, exchange, <<"amq.direct">>}, <<"orders">>, Name, []}],
              messages => Messages
             },
    Record = #{
               command => <<"sync">>,
               goal => new,
               stage => swapping,
               generation => 1,
               limits => [{<<"/">>, none}],
               closed_at => os:system_time(millisecond),
               has_bindings => true,
               policies => [],
               queues => [Queue]
              },
    Text = base64:encode(term_to_binary({1, Record}, [compressed])),
    rabbit_runtime_parameters:set_global('mqctl-recreation', Text, <<"e2e">>),
    ok = rabbit_vhost_limit:set(<<"/">>, [{<<"max-connections">>, 0}], <<"e2e">>).
