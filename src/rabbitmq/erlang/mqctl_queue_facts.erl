%% What can remove a queue's messages besides its consumers, and where they go then.
-module(mqctl_queue_facts).

-export([describe/3, is_temporary/1, first_expiry/2, routes/2, route_start/2]).

-type queue() :: tuple().


-spec describe(queue(), map(), non_neg_integer()) -> map().
describe(Queue, Settings, Consumers) ->
    [Vhost, Name] = mqctl_queues:names(Queue),
    Type = mqctl_queues:type(Queue),
    #{
      vhost => Vhost,
      name => Name,
      type => Type,
      members => members(Type, Queue),
      consumers => Consumers,
      isTemporary => is_temporary(Queue),
      hasRetention =>
          Type =:= stream andalso
          maps:with([<<"max-age">>, <<"max-length-bytes">>], Settings) =/= #{},
      route => hd([ route_id(Start) || Start <- route_start(Queue, Settings) ] ++ [null]),
      isAtMostOnce => mqctl_dead_letters:is_at_most_once(Queue, Settings),
      countedAt => os:system_time(millisecond),
      messageTtl => duration(Type, <<"message-ttl">>, Settings),
      expires => duration(Type, <<"expires">>, Settings),
      lastUse => hd([ last_use(Queue)
                      || is_map_key(<<"expires">>, Settings), Consumers =:= 0 ] ++ [null])
     }.


members(classic, Queue) -> [amqqueue:qnode(Queue)];
members(_Replicated, Queue) -> lists:sort(mqctl_versions:member_brokers(Queue)).


-spec is_temporary(queue()) -> boolean().
is_temporary(Queue) ->
    amqqueue:is_auto_delete(Queue) orelse not amqqueue:is_durable(Queue).


%% A policy can match a stream, which ignores these settings.
duration(Type, Key, Settings) ->
    case Settings of
        #{
          Key := Milliseconds
         } when is_integer(Milliseconds), Milliseconds >= 0, Type =/= stream -> Milliseconds;
        _ -> null
    end.


%% For a queue with messages. If mqctl can't tell, one that looks like a classic delay queue counts
%% as due, which gets it a delay queue's protection.
-spec first_expiry(queue(), map()) -> integer() | null.
first_expiry(Queue, Facts) ->
    Assumed =
        case Facts of
            #{route := null} -> null;
            #{type := classic, consumers := 0, countedAt := Now} -> Now;
            _ -> null
        end,
    mqctl_errors:if_known(expiry, fun() -> mqctl_expiry:first_message(Queue) end, Assumed).


%% Without an answer, the countdown is taken to start with the count.
last_use(Queue) ->
    mqctl_errors:if_known(expiry, fun() -> mqctl_expiry:last_use(Queue) end, null).


%% Many queues share a route, so each route gets an ID. Only these targets are listed.
-spec routes([{queue(), map()}], [queue()]) -> #{binary() => map()}.
routes([], _Targets) ->
    #{};
routes(Sources, Targets) ->
    Wanted = maps:from_list(lists:zip(lists:map(fun amqqueue:get_name/1, Targets), Targets)),
    Starts = lists:usort([ Start
                           || {Queue, Settings} <- Sources,
                              Start <- route_start(Queue, Settings) ]),

    Describe = fun({Vhost, Exchange, Key}) ->
                       {Certainty, Names} = mqctl_dead_letters:route(Vhost, Exchange, Key),
                       Found = [ Name
                                 || Name <- Names,
                                    is_map_key({resource, Vhost, queue, Name}, Wanted) ],
                       #{
                         vhost => mqctl_text:from_bytes(Vhost),
                         targets => mqctl_text:all_from_bytes(Found),
                         isCertain => Certainty =:= certain
                        }
               end,
    maps:from_list([ {route_id(Start), Describe(Start)} || Start <- Starts ]).


-spec route_start(queue(), map()) -> [tuple()].
route_start(Queue, #{<<"dead-letter-exchange">> := Exchange} = Settings) when is_binary(Exchange) ->
    Key =
        case Settings of
            #{<<"dead-letter-routing-key">> := Text} when is_binary(Text) ->
                mqctl_text:to_bytes(Text);
            _ -> undefined
        end,
    [ {amqqueue:get_vhost(Queue), mqctl_text:to_bytes(Exchange), Key}
      || mqctl_queues:type(Queue) =/= stream ];
route_start(_Queue, _Settings) ->
    [].


route_id(Start) ->
    base64:encode(erlang:md5(io_lib:write(Start))).
