%% Finds the fields of RabbitMQ's records by name. A record is only a tuple at run time, and any
%% release may insert or reorder its fields.
-module(mqctl_records).

-export([fields/3, positions/3, declared_positions/4, listeners/0, queue_name_position/1]).


%% The module that declares a record, and for each size that it has had, where our fields are.
%% Source: RabbitMQ, each series from 3.8 to 4.4.
known(q) ->
    {rabbit_amqqueue_process,
     #{
       26 => #{ttl_timer_ref => 15, ttl_timer_expiry => 16},
       27 => #{idle_since => 12, ttl_timer_ref => 16, ttl_timer_expiry => 17}
      }};
known(rabbit_fifo) ->
    {rabbit_fifo, #{18 => #{last_active => 16}, 20 => #{last_active => 16}}};
known(msg_location) ->
    {rabbit_msg_store,
     #{6 => #{msg_id => 2, ref_count => 3, file => 4, offset => 5, total_size => 6}}};
known(pending_ack) ->
    {rabbit_channel, #{6 => #{delivery_tag => 2, delivered_at => 4, queue => 5}}};
known(tracked_connection) ->
    {rabbit_connection_tracking, #{12 => #{vhost => 4, pid => 6, username => 11}}};
known(listener) ->
    {rabbit_networking, #{7 => #{protocol => 3, port => 6}}};
known(plugin) ->
    {rabbit_plugins, #{10 => #{name => 2, dependencies => 6}}}.


%% Returns a tuple of the named fields for each record.
-spec fields(atom(), [atom()], [tuple()]) -> [tuple()].
fields(_Tag, _Names, []) ->
    [];
fields(Tag, Names, [First | _] = Records) ->
    is_tuple(First) orelse unknown(Tag),
    Size = tuple_size(First),
    Values = [ {element, Position, '$1'} || Position <- positions(Tag, Size, Names) ],
    IsAlike = [{'=:=', {element, 1, '$1'}, Tag}, {'=:=', {size, '$1'}, Size}],

    Rows = mqctl_columns:match(Records, {'$1', IsAlike, [{list_to_tuple(Values)}]}),
    length(Rows) =:= length(Records) orelse unknown(Tag),
    Rows.


%% Trusts a known size, because `status` and `doctor` can't afford to read a declaration.
-spec positions(atom(), pos_integer(), [atom()]) -> [pos_integer()].
positions(Tag, Size, Names) ->
    Layout =
        case known(Tag) of
            {_Module, #{Size := Known}} -> Known;
            _ -> layout(node(), Tag, Size)
        end,
    maps:size(maps:with(Names, Layout)) =:= length(Names) orelse unknown(Tag),
    mqctl_columns:lookup(Names, Layout, none).


%% For a decision that data depends on. Asks the broker for its declaration of the record, and only
%% falls back on a known size if it has none. A field that the record lacks is `absent`.
-spec declared_positions(node(), atom(), pos_integer(), [atom()]) -> [pos_integer() | absent].
declared_positions(Broker, Tag, Size, Names) ->
    mqctl_columns:lookup(Names, layout(Broker, Tag, Size), absent).


%% A quorum queue keeps the state of an older release until all its members have been upgraded, so
%% a declaration only applies if it has the same size.
layout(Broker, Tag, Size) ->
    {Module, Sizes} = known(Tag),
    case {declaration(Broker, Module, Tag), Sizes} of
        {Declared, _} when Size > 1, map_size(Declared) =:= Size - 1 -> Declared;
        {_, #{Size := Known}} -> Known;
        _ -> unknown(Tag)
    end.


%% Empty if the module has no debug information. Reading that takes tens of milliseconds, so the
%% result is kept for the rest of the call.
declaration(Broker, Module, Tag) ->
    Key = {mqctl_declaration, Broker, Tag},
    get(Key) =:= undefined andalso put(Key, read_declaration(Broker, Module, Tag)),
    get(Key).


read_declaration(Broker, Module, Tag) ->
    File = erpc:call(Broker, code, which, [Module], 5000),
    case is_list(File) andalso erpc:call(Broker, beam_lib, chunks, [File, [debug_info]], 5000) of
        {ok, {_, [{debug_info, {debug_info_v1, erl_abstract_code, {[_ | _] = Forms, _}}}]}} ->
            Records =
                mqctl_columns:match(Forms, {{attribute, '_', record, {Tag, '$1'}}, [], ['$1']}),
            Names = [ field_name(Field) || Fields <- Records, Field <- Fields ],
            maps:from_list(lists:zip(Names, lists:seq(2, length(Names) + 1)));
        _ ->
            #{}
    end.


field_name({typed_record_field, Field, _Type}) -> field_name(Field);
field_name({record_field, _, {atom, _, Name}}) -> Name;
field_name({record_field, _, {atom, _, Name}, _Default}) -> Name.


%% The port and the protocol of each listener on this broker.
-spec listeners() -> [{inet:port_number(), atom()}].
listeners() ->
    Read =
        fun() -> fields(listener, [port, protocol], rabbit_networking:node_listeners(node())) end,
    mqctl_errors:if_known(listenerProtocols, Read, []).


%% For sorting queues without copying them.
-spec queue_name_position(tuple()) -> pos_integer().
queue_name_position(Queue) ->
    Name = amqqueue:get_name(Queue),
    1 + length(lists:takewhile(fun(Field) -> Field =/= Name end, tuple_to_list(Queue))).


unknown(Tag) ->
    mqctl_errors:unknown_layout("the record `~s`", [Tag]).
