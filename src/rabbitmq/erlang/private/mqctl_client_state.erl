%% What only the processes that serve clients know about them.
-module(mqctl_client_state).

-export([deliveries/1, recently_published_bytes/1, has_used_old_address/0]).


%% The queue, time and tag of each delivery that a channel's client hasn't acknowledged. Copying the
%% channel's state takes about 200 bytes per delivery.
-spec deliveries(pid()) -> [{tuple(), integer(), integer()}].
deliveries(Channel) ->
    %% They're in the only field that starts with a length, as an `lqueue` does.
    case [ Field
           || State <- tuple_to_list(sys:get_state(Channel, 500)),
              element(1, State) =:= ch,
              Field <- tuple_to_list(State),
              is_integer(element(1, Field)) ] of
        [Pending] -> describe(lqueue:to_list(Pending), rabbit_misc:version());
        _ -> mqctl_errors:unknown_layout("a channel's state", [])
    end.


%% RabbitMQ 3.8 has no record for a delivery, and knows only its queue's process.
describe(Deliveries, "3.8." ++ _) ->
    Queues = mqctl_versions:queues(),
    Names = maps:from_list(lists:zip(lists:map(fun amqqueue:get_pid/1, Queues),
                                     lists:map(fun amqqueue:get_name/1, Queues))),
    mqctl_columns:match(Deliveries,
                        {{'$1', '_', '$2', {'$3', '_'}},
                         [{is_map_key, '$3', {const, Names}}],
                         [{{{map_get, '$3', {const, Names}}, '$2', '$1'}}]});
describe(Deliveries, _Version) ->
    mqctl_records:fields(pending_ack, [queue, delivered_at, delivery_tag], Deliveries).


%% The count starts over after each gigabyte. It only matters in RabbitMQ 3, whose last release has
%% it.
-spec recently_published_bytes(pid()) -> non_neg_integer().
recently_published_bytes(Channel) ->
    case process_info(Channel, dictionary) of
        {dictionary, Dictionary} -> proplists:get_value(msg_size_for_gc, Dictionary, 0);
        undefined -> 0
    end.


%% Only for RabbitMQ 4.0, which records whether any client has used the old AMQP 1.0 address format.
-spec has_used_old_address() -> boolean().
has_used_old_address() ->
    persistent_term:get({rabbit_deprecated_features, amqp_address_v1}, never) =/= never.
