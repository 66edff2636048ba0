%% One message as a queue stores it: the record `basic_message` before RabbitMQ 3.13, and a message container since then.
%% Functions take lists if a move needs them, because the interpreter is slow to call a function.
-module(mqctl_message).

-export([describe/2, to_origins/1, without_delivery_counts/1, bytes/1]).

-type message() :: tuple().


%% Returns the message as a client of AMQP 0-9-1 would get it, with at most this many bytes of its body.
-spec describe(message(), non_neg_integer()) -> map().
describe(Message, MaxBytes) ->
    [{content, _, Properties, _, _, Fragments}] = contents([Message]),
    Body = iolist_to_binary(lists:reverse(Fragments)),
    {Exchange, [RoutingKey | _]} = address(Message),

    Names = [contentType, contentEncoding, headers, deliveryMode, priority, correlationId, replyTo,
             expiration, messageId, timestamp, type, userId, appId, clusterId],
    Present = [ {Name, Value} || {Name, Value} <- lists:zip(Names, tl(tuple_to_list(Properties))), Value =/= undefined ],
    #{
      exchange => to_json(Exchange),
      routingKey => to_json(RoutingKey),
      properties => maps:from_list([ {Name, to_json(Value)} || {Name, Value} <- Present, Name =/= headers ]),
      headers => field_to_json(table, proplists:get_value(headers, Present, []), 32),
      death => death_to_json(hd(last_deaths([Message]))),
      size => byte_size(Body),
      bodyBase64 => base64:encode(binary:part(Body, 0, min(MaxBytes, byte_size(Body))))
     }.


contents(Messages) ->
    Encoded = [ case element(1, Message) of
                    basic_message -> element(4, Message);
                    mc -> mc:protocol_state(mc:convert(mc_amqpl, mc:prepare(read, Message)))
                end || Message <- Messages ],
    lists:map(fun rabbit_binary_parser:ensure_content_decoded/1, Encoded).


address({basic_message, {resource, _, exchange, Exchange}, Keys, _, _, _}) -> {Exchange, Keys};
address(Message) -> {mc:exchange(Message), mc:routing_keys(Message)}.


death_to_json(none) -> null;
death_to_json(#{queue := Queue, reason := Reason, time := Time}) -> #{queue => to_json(Queue), reason => to_json(Reason), time => Time}.


%% A publisher can nest headers deeper than a parser of JSON accepts.
field_to_json(_Type, _Value, 0) -> <<"...">>;
field_to_json(table, Fields, Depth) -> maps:from_list([ {to_json(Name), field_to_json(Type, Value, Depth - 1)} || {Name, Type, Value} <- Fields ]);
field_to_json(array, Elements, Depth) -> [ field_to_json(Type, Value, Depth - 1) || {Type, Value} <- Elements ];
field_to_json(decimal, {Scale, Digits}, _Depth) -> Digits / math:pow(10, Scale);
field_to_json(_Type, Value, _Depth) -> to_json(Value).


to_json(Bytes) when is_binary(Bytes) -> mqctl_text:from_bytes(Bytes);
to_json(Value) when is_number(Value); is_boolean(Value) -> Value;
to_json(_Void) -> null.


%% Messages that have failed together have the same header, which is parsed once.
last_deaths(Messages) ->
    Fields = [ is_list(Headers) andalso lists:keyfind(<<"x-death">>, 1, Headers)
               || Content <- contents(Messages), Headers <- [element(4, element(3, Content))] ],
    Deaths = maps:map(fun(Field, _) -> last_death(Field) end, maps:from_list(lists:zip(Fields, Fields))),
    [ map_get(Field, Deaths) || Field <- Fields ].


%% Returns the first entry of the header `x-death`, which is the latest. A publisher can write anything into that header.
last_death(Header) ->
    try
        {_, array, [{table, Death} | _]} = Header,
        {_, longstr, Queue} = lists:keyfind(<<"queue">>, 1, Death),
        {_, longstr, Reason} = lists:keyfind(<<"reason">>, 1, Death),
        {_, longstr, Exchange} = lists:keyfind(<<"exchange">>, 1, Death),
        {_, array, Fields} = lists:keyfind(<<"routing-keys">>, 1, Death),
        {_, _, Time} = lists:keyfind(<<"time">>, 1, Death),

        %% No consumer could get a message with a longer exchange or routing key.
        [_ | _] = Keys = [ Key || {longstr, Key} <- Fields, byte_size(Key) < 256 ],
        true = byte_size(Exchange) < 256 andalso Time bsr 36 =:= 0,
        #{queue => Queue, reason => Reason, time => Time, exchange => Exchange, keys => Keys}
    catch
        error:_ -> none
    end.


%% Returns each message with the queue that has dead-lettered it, and with the exchange and routing keys that it had there.
-spec to_origins([message()]) -> [{binary() | none, message()}].
to_origins(Messages) ->
    Restore = fun(none, Message) ->
                      {none, Message};
                 (#{queue := Queue, exchange := Exchange, keys := Keys}, Message) when element(1, Message) =:= mc ->
                      {Queue, mc:set_annotation(rk, Keys, mc:set_annotation(x, Exchange, Message))};
                 (#{queue := Queue, exchange := Exchange, keys := Keys}, {basic_message, Resource, _, Content, Id, IsPersistent}) ->
                      {Queue, {basic_message, setelement(4, Resource, Exchange), Keys, Content, Id, IsPersistent}}
              end,
    lists:zipwith(Restore, last_deaths(Messages), Messages).


%% In RabbitMQ 4, a message takes its failed deliveries along, and would exceed the limit of its next queue at once.
-spec without_delivery_counts([message()]) -> [message()].
without_delivery_counts(Messages) ->
    [ case Message of
          {mc, _, _, #{delivery_count := _} = Annotations} -> setelement(4, Message, maps:without([delivery_count, <<"x-delivery-count">>], Annotations));
          _ -> Message
      end || Message <- Messages ].


%% The most that the message counts against `max-length-bytes`.
-spec bytes(message()) -> non_neg_integer().
bytes({basic_message, _, _, {content, _, _, _, _, Fragments}, _, _}) ->
    iolist_size(Fragments);
bytes(Message) ->
    {Metadata, Body} = mc:size(Message),
    Metadata + Body.
