%% A message as a queue stores it: a `basic_message` record before RabbitMQ 3.13, and a message
%% container since then. The functions used by a move take lists, because interpreted calls are
%% slow.
-module(mqctl_message).

-export([require_known/0, describe/3, exchanges/1, to_origins/1]).
-export([as_published/1, persistent/1, bytes/1]).

-type message() :: tuple().


%% Fails unless a new message has the shape that this module expects. Call it before taking any
%% message, because returning one to a quorum queue counts against its delivery limit.
-spec require_known() -> ok.
require_known() ->
    Content = rabbit_basic:build_content(rabbit_basic:properties([{headers, []}]), [<<"b">>]),
    Exchange = rabbit_misc:r(<<"/">>, exchange, <<"x">>),
    Message = mqctl_versions:since(
                {3, 13},
                node(),
                fun() -> mc_amqpl:message(Exchange, <<"k">>, Content) end,
                fun() -> rabbit_basic:message(Exchange, <<"k">>, Content) end),

    case Message of
        {ok, {basic_message, _, _, _, _, _}} -> ok;
        {ok, {mc, mc_amqpl, {content, _, _, _, _, [<<"b">>]}, #{x := <<"x">>, rk := [<<"k">>]}}} ->
            ok;
        _ -> mqctl_errors:unknown_layout("a message", [])
    end.


%% Returns the message as an AMQP 0-9-1 client would see it, with the body and headers truncated to
%% these sizes.
-spec describe(message(), non_neg_integer(), non_neg_integer()) -> map().
describe(Message, BodyBytes, HeaderBytes) ->
    [{content, _, Properties, _, _, Fragments}] = contents([Message]),
    Body = erlang:iolist_to_iovec(lists:reverse(Fragments)),
    {Exchange, [RoutingKey | _]} = address(Message),

    Names = [contentType, contentEncoding, headers, deliveryMode, priority, correlationId, replyTo,
             expiration, messageId, timestamp, type, userId, appId, clusterId],
    Present = [ {Name, Value}
                || {Name, Value} <- lists:zip(Names, tl(tuple_to_list(Properties))),
                   Value =/= undefined ],
    Description =
        #{
          exchange => to_json(Exchange),
          routingKey => to_json(RoutingKey),
          properties => maps:from_list([ {Name, to_json(Value)}
                                         || {Name, Value} <- Present, Name =/= headers ]),
          headers => headers_to_json(proplists:get_value(headers, Present, []), HeaderBytes),
          death => death_to_json(hd(last_deaths([Message]))),
          size => iolist_size(Body),
          bodyBase64 => base64:encode(iolist_to_binary(first_bytes(Body, BodyBytes)))
         },

    %% Make a deep copy, because a sub-binary would keep the whole message in memory.
    binary_to_term(term_to_binary(Description)).


first_bytes([], _Count) -> [];
first_bytes([Fragment | _],
            Count) when byte_size(Fragment) >= Count -> [binary:part(Fragment, 0, Count)];
first_bytes([Fragment | Rest], Count) ->
    [Fragment | first_bytes(Rest, Count - byte_size(Fragment))].


contents(Messages) ->
    Encoded = [ case Message of
                    {basic_message, _, _, Content, _, _} -> Content;
                    _ -> mc:protocol_state(mc:convert(mc_amqpl, mc:prepare(read, Message)))
                end || Message <- Messages ],
    lists:map(fun rabbit_binary_parser:ensure_content_decoded/1, Encoded).


address({basic_message, {resource, _, exchange, Exchange}, Keys, _, _, _}) -> {Exchange, Keys};
address(Message) -> {mc:exchange(Message), mc:routing_keys(Message)}.


%% The exchange that each message arrived through.
-spec exchanges([message()]) -> [binary()].
exchanges(Messages) ->
    [ element(1, address(Message)) || Message <- Messages ].


death_to_json(none) -> null;
death_to_json(#{queue := Queue, reason := Reason, time := Time}) ->
    #{queue => to_json(Queue), reason => to_json(Reason), time => Time}.


%% Smallest first, so that one huge header doesn't use up the whole byte budget.
headers_to_json(Headers, Bytes) ->
    {_Sizes, BySize} =
        lists:unzip(
          lists:keysort(1, lists:zip(lists:map(fun erlang:external_size/1, Headers), Headers))),
    {Json, _Left} = field_to_json(table, BySize, 32, Bytes),
    Json.


%% Also returns the remaining byte budget. Depth is limited because a publisher can nest headers
%% deeper than a JSON parser allows.
field_to_json(_Type, _Value, 0, Bytes) ->
    {<<"...">>, Bytes};
field_to_json(table, Fields, Depth, Bytes) ->
    {Pairs, Left} = fields_to_json(Fields, Depth - 1, Bytes),
    {maps:from_list(Pairs), Left};
field_to_json(array, Elements, Depth, Bytes) ->
    {Pairs, Left} = fields_to_json(Elements, Depth - 1, Bytes),
    {[ Json || {_Name, Json} <- Pairs ], Left};
field_to_json(decimal, {Scale, Digits}, _Depth, Bytes) ->
    {Digits / math:pow(10, Scale), Bytes};
field_to_json(_Type, Text, _Depth, Bytes) when is_binary(Text) ->
    {mqctl_text:from_bytes(Text, max(Bytes, 0)), Bytes - byte_size(Text)};
field_to_json(_Type, Value, _Depth, Bytes) ->
    {to_json(Value), Bytes}.


%% Each field costs 32 bytes on top of its text, because a message can have a hundred thousand empty
%% ones.
fields_to_json([], _Depth, Bytes) ->
    {[], Bytes};
fields_to_json(Fields, _Depth, Bytes) when Bytes =< 0 ->
    {[{<<"...">>, iolist_to_binary(io_lib:format("... (~b more)", [length(Fields)]))}], Bytes};
fields_to_json([{Type, Element} | Rest], Depth, Bytes) ->
    fields_to_json([{<<>>, Type, Element} | Rest], Depth, Bytes);
fields_to_json([{Name, Type, Value} | Rest], Depth, Bytes) ->
    {Json, AfterField} = field_to_json(Type, Value, Depth, Bytes - 32 - byte_size(Name)),
    {Pairs, Left} = fields_to_json(Rest, Depth, AfterField),
    {[{to_json(Name), Json} | Pairs], Left}.


to_json(Bytes) when is_binary(Bytes) -> mqctl_text:from_bytes(Bytes);
to_json(Value) when is_number(Value); is_boolean(Value) -> Value;
to_json(_Void) -> null.


%% Messages that failed together have identical headers, so parse each distinct header only once.
last_deaths(Messages) ->
    Fields = [ is_list(Headers) andalso
               case lists:keyfind(<<"x-death">>, 1, Headers) of
                   false -> lists:keyfind(<<"x-death-before-move">>, 1, Headers);
                   Field -> Field
               end
               || Content <- contents(Messages), Headers <- [element(4, element(3, Content))] ],
    Deaths = maps:map(fun(Field, _) -> last_death(Field) end,
                      maps:from_list(lists:zip(Fields, Fields))),
    [ map_get(Field, Deaths) || Field <- Fields ].


%% Returns the first (most recent) entry in the `x-death` header. A publisher can put anything in
%% that header.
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


%% Pairs each message with the queue that dead-lettered it, and restores the exchange and routing
%% keys that it had there.
-spec to_origins([message()]) -> [{binary() | none, message()}].
to_origins(Messages) ->
    Restore = fun(none, Message) ->
                      {none, Message};
                 (#{queue := Queue, exchange := Exchange, keys := Keys},
                  Message) when element(1, Message) =:= mc ->
                      {Queue, mc:set_annotation(rk, Keys, mc:set_annotation(x, Exchange, Message))};
                 (#{queue := Queue, exchange := Exchange, keys := Keys},
                  {basic_message, Resource, _, Content, Id, IsPersistent}) ->
                      {Queue,
                       {basic_message,
                        setelement(4, Resource, Exchange),
                        Keys,
                        Content,
                        Id,
                        IsPersistent}}
              end,
    lists:zipwith(Restore, last_deaths(Messages), Messages).


%% Returns the messages as if a client had consumed and republished them. Otherwise a message's
%% death history would make the broker drop it as a cycle, and its delivery count would immediately
%% exceed the next queue's limit.
-spec as_published([message()]) -> [message()].
as_published(Messages) ->
    History =
        [deaths, delivery_count, acquired_count, <<"x-delivery-count">>, <<"x-acquired-count">>],

    %% Most batches need no change, and finding that out in the interpreter would be slow.
    IsUnchanged =
        [{{mc, '_', '_', '$1'}, [ {'not', {is_map_key, Key, '$1'}} || Key <- History ], [true]}],
    case ets:match_spec_run(Messages, ets:match_spec_compile(IsUnchanged)) of
        Unchanged when length(Unchanged) =:= length(Messages) -> Messages;
        _ -> without_history(Messages, History)
    end.


without_history(Messages, History) ->
    [ case Message of
          %% Consumers see the deaths as the `x-death` header. Inside a container, the broker
          %% ignores that header.
          {mc, mc_amqpl, Content, #{deaths := Deaths} = Annotations} ->
              Fresh = maps:without(History, Annotations),
              {mc,
               mc_amqpl,
               mc_amqpl:prepare(store, mc_amqpl:protocol_state(Content, Fresh#{deaths => Deaths})),
               Fresh};
          {mc, Protocol, Content, Annotations} ->
              {mc, Protocol, Content, maps:without(History, Annotations)};
          {basic_message, _, _, Content, _, _} ->
              setelement(
                4,
                Message,
                without_history_headers(rabbit_binary_parser:ensure_content_decoded(Content)))
      end || Message <- Messages ].


%% Without containers, the header itself is the broker's record. Renaming it hides it from the
%% broker but preserves the origin.
without_history_headers({content, _, Properties, _, _, _} = Content)
  when is_list(element(4, Properties)) ->
    Headers = lists:keydelete(<<"x-delivery-count">>, 1, element(4, Properties)),
    Renamed =
        case lists:keytake(<<"x-death">>, 1, Headers) of
            {value, {_, Type, Deaths}, Others} ->
                rabbit_misc:set_table_value(Others, <<"x-death-before-move">>, Type, Deaths);
            false -> Headers
        end,
    encoded(rabbit_binary_generator:clear_encoded_content(
              setelement(3, Content, setelement(4, Properties, Renamed))));
without_history_headers(Content) ->
    Content.


%% A classic queue guesses the size of unencoded headers, and would keep large ones in its in-memory
%% index.
encoded(Content) ->
    case erlang:function_exported(rabbit_binary_generator, ensure_content_encoded, 2) of
        true -> rabbit_binary_generator:ensure_content_encoded(Content, rabbit_framing_amqp_0_9_1);
        false -> rabbit_binary_generator:ensure_content_encoded(Content)
    end.


%% Makes a classic queue keep the messages across a restart, whatever their `delivery_mode`.
-spec persistent([message()]) -> [message()].
persistent(Messages) ->
    [ case element(1, Message) of
          mc -> mc:set_annotation(d, true, Message);
          basic_message -> setelement(6, Message, true)
      end || Message <- Messages ].


%% An upper bound on how much the message counts against `max-length-bytes`.
-spec bytes(message()) -> non_neg_integer().
bytes({basic_message, _, _, {content, _, _, _, _, Fragments}, _, _}) ->
    iolist_size(Fragments);
bytes(Message) ->
    {Metadata, Body} = mc:size(Message),
    Metadata + Body.
