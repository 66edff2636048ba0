%% Features that this broker and its clients rely on and that a later RabbitMQ may drop. `habits.rs`
%% knows which version breaks each habit.
-module(mqctl_habits).

-export([read/0]).


%% Each entry in `uses` has a `habit`, plus the `queue`, `policy` or `holder` (a connection or
%% channel) where it was seen.
-spec read() -> map().
read() ->
    #{
      version => list_to_binary(rabbit_misc:version()),
      khepri => mqctl_versions:uses_khepri() =:= true,
      flagsOff => mqctl_versions:disabled_flags(),
      plugins => mqctl_errors:or_null(
                   fun() -> rabbit_plugins:read_enabled(rabbit_plugins:enabled_plugins_file()) end),
      settings => mqctl_errors:or_null(fun() -> settings() end),
      uses => from_queues() ++ from_policies() ++ from_clients()
     }.


from_clients() ->
    Readers = [fun() -> from_consumers() end,
               fun() -> small_frames() end,
               fun() -> large_messages() end,
               fun() -> old_addresses() end],
    lists:append([ mqctl_errors:if_known(clientHabits, Read, []) || Read <- Readers ]).


%% The keys in rabbitmq.conf. Most values are left out because they may be secret.
settings() ->
    #{config_files := Files} = rabbit_prelaunch_conf:get_config_state(),
    maps:from_list([ {text(lists:join(".", Key)), public_value(Key, Value)}
                     || {Key, Value} <- cuttlefish_conf:files(Files) ]).


public_value(["deprecated_features" | _], Value) -> text(Value);
public_value(["classic_queue", "default_version"], Value) -> text(Value);
public_value(_Key, _Value) -> <<>>.


%% Each broker reports its own queues, plus the queues on brokers that are down.
from_queues() ->
    All = mqctl_queues:all(),
    Guards = [ {'=/=', '$1', Peer} || Peer <- nodes() ],
    Queues = mqctl_columns:match(lists:zip(lists:map(fun amqqueue:qnode/1, All), All),
                                 {{'$1', '$2'}, Guards, ['$2']}),

    Column = fun(Function) -> lists:map(fun amqqueue:Function/1, Queues) end,
    Each = fun(Value) -> lists:duplicate(length(Queues), Value) end,
    Argument =
        fun(Key) ->
                lists:zipwith3(fun lists:keyfind/3, Each(Key), Each(1), Column(get_arguments))
        end,
    Policy = fun(Key) -> lists:zipwith(fun rabbit_policy:get/2, Each(Key), Queues) end,

    %% In the guards, '$1' is the queue type, '$2' the exclusive owner, and '$3' the queue's value
    %% in the preceding list.
    IsClassic = {'=:=', '$1', rabbit_classic_queue},
    IsQuorum = {'=:=', '$1', rabbit_quorum_queue},
    IsSet = {'=/=', '$3', false},
    Setting = fun(Key) -> lists:zip(Argument(<<"x-", Key/binary>>), Policy(Key)) end,
    Unset = {false, undefined},
    Limits = lists:zip(Setting(<<"delivery-limit">>), Setting(<<"dead-letter-exchange">>)),
    Habits =
        [{transientQueue, Column(is_durable), [IsClassic, {'=:=', '$2', none}, {'not', '$3'}]},
         {masterLocator, Argument(<<"x-queue-master-locator">>), [IsClassic, IsSet]},
         {queueVersionOne, Argument(<<"x-queue-version">>), [{'=:=', {element, 3, '$3'}, 1}]},
         {consumerTimeout, Argument(<<"x-consumer-timeout">>), [{'not', IsQuorum}, IsSet]},
         {streamFilterSize, Argument(<<"x-stream-filter-size-bytes">>),
                            [{'=/=', '$1', rabbit_stream_queue}, IsSet]},
         {mirroring, Policy(<<"ha-mode">>),
                     [IsClassic, {'=:=', '$2', none}, {'=/=', '$3', undefined}]},
         {unlimitedRedelivery, Limits, [IsQuorum, {'=:=', '$3', {const, {Unset, Unset}}}]}],

    Rows = lists:zip3(Column(get_type), Column(get_exclusive_owner), Column(get_name)),
    lists:append(
      [ queue_uses(Habit,
                   mqctl_columns:match(lists:zip(Rows, Values),
                                       {{{'$1', '$2', '$4'}, '$3'}, Conditions, [{{'$4', '$2'}}]}))
        || {Habit, Values, Conditions} <- Habits ]).


queue_uses(Habit, Matches) ->
    {Names, Owners} = lists:unzip(Matches),
    Holders = mqctl_columns:once_per_key(fun(Owner) -> id(Owner) end, Owners, Owners),
    mqctl_columns:match(lists:zip(mqctl_text:resource_names(Names), Holders),
                        {{'$1', '$2'}, [], [#{habit => Habit, queue => '$1', holder => '$2'}]}).


from_policies() ->
    policy_uses(rabbit_policy:list(), false) ++ policy_uses(rabbit_policy:list_op(), true).


policy_uses(Policies, IsOperator) ->
    Vhosts = [ proplists:get_value(vhost, Policy) || Policy <- Policies ],
    Name = fun(Policy) ->
                   [ mqctl_text:from_bytes(proplists:get_value(Field, Policy))
                     || Field <- [vhost, name] ]
           end,
    [ #{
        habit => Habit,
        policy => Name(Policy),
        rule => policy_rule(maps:from_list(Policy), IsOperator, Vhosts)
       }
      || Policy <- Policies,
         {Habit, Key} <- [{mirroring, <<"ha-mode">>}, {masterLocator, <<"queue-master-locator">>}],
         lists:keymember(
           Key, 1, rabbit_data_coercion:to_proplist(proplists:get_value(definition, Policy))) ].


policy_rule(#{
              vhost := Vhost,
              pattern := Pattern,
              'apply-to' := ApplyTo,
              priority := Priority,
              definition := Definition
             },
            IsOperator,
            Vhosts) ->
    #{
      pattern => mqctl_text:from_bytes(Pattern, byte_size(Pattern)),
      applyTo => case ApplyTo of
                     undefined -> <<"all">>;
                     _ -> ApplyTo
                 end,
      priority => Priority,
      definition => maps:from_list(rabbit_data_coercion:to_proplist(Definition)),
      isOperator => IsOperator,
      isAlone => not lists:member(Vhost, lists:delete(Vhost, Vhosts))
     }.


from_consumers() ->
    Consumers = mqctl_channels:local_consumers(),
    Timeouts =
        [ #{habit => consumerTimeout, holder => id(Channel)}
          || {Name, Channel, _Prefetch, Arguments} <- Consumers,
             is_list(Arguments) andalso lists:keymember(<<"x-consumer-timeout">>, 1, Arguments),
             {ok, Queue} <- [rabbit_amqqueue:lookup(Name)],
             mqctl_queues:type(Queue) =/= quorum ],

    Consuming = lists:usort([ Pid || {_, Pid, _, _} <- Consumers ]),
    Channels = mqctl_metrics:select(channel_created, #{channel => '$1'}, [], '$1'),
    Deadline = erlang:monotonic_time(millisecond) + 3000,
    Prefetches = [ #{habit => globalPrefetch, holder => id(Channel)}
                   || Channel <- Consuming -- (Consuming -- Channels),
                      erlang:monotonic_time(millisecond) < Deadline,
                      {_, Count} <- mqctl_channels:ask(Channel, [global_prefetch_count]),
                      is_integer(Count) andalso Count > 0 ],
    Timeouts ++ Prefetches.


small_frames() ->
    [ #{habit => smallFrames, holder => id(Pid)}
      || {Pid, Facts} <- mqctl_metrics:all_facts(connection_created),
         proplists:get_value(protocol, Facts) =:= {0, 9, 1},
         Size <- [proplists:get_value(frame_max, Facts)],
         is_integer(Size) andalso Size > 0 andalso Size < 8192 ].


%% RabbitMQ 3 doesn't record individual message sizes, so large messages show up only if they push
%% the average over the limit.
large_messages() ->
    Limit = 16 bsl 20,
    Queues = [ Name || {Name, Bytes} <- mqctl_depths:average_sizes(infinity), Bytes > Limit ],

    Published = sofs:relation(mqctl_channels:publishers()),
    Publishers = [ #{habit => largeMessages, holder => id(Channel)}
                   || {Channel, Counts} <- sofs:to_external(sofs:relation_to_family(Published)),
                      has_published(Channel, lists:sum(Counts) * Limit, Limit) ],
    queue_uses(largeMessages, [ {Name, none} || Name <- Queues ]) ++ Publishers.


%% A channel counts the bytes that it publishes, but resets after each gigabyte. Its connection's
%% counter never resets, but includes other channels. So the channel has to exceed `Recent`, and the
%% connection `Total`.
has_published(Channel, Total, Recent) ->
    Connection = proplists:get_value(connection, mqctl_metrics:facts(channel_created, Channel)),
    Columns = #{received_bytes => '$1'},
    Received = mqctl_metrics:lookup(connection_coarse_metrics, [Connection], Columns, '$1'),
    lists:sum(lists:filter(fun erlang:is_integer/1, Received)) > Total andalso
    mqctl_client_state:recently_published_bytes(Channel) > Recent.


%% RabbitMQ 3 supports only the old AMQP 1.0 address format. 4.0 can't list a session's addresses.
old_addresses() ->
    case rabbit_misc:version() of
        "3." ++ _ ->
            [ #{habit => oldAmqpAddress, holder => id(Pid)}
              || {Pid, Facts} <- mqctl_metrics:all_facts(connection_created),
                 lists:member(proplists:get_value(protocol, Facts), [{'AMQP', "1.0"}, {1, 0}]) ];
        "4.0." ++
        _ ->
            [ #{habit => oldAmqpAddress} || mqctl_client_state:has_used_old_address() ];
        _ ->
            [ #{habit => oldAmqpAddress, holder => id(Connection)}
              || {Session, Connection} <- mqctl_connections:sessions(),
                 has_old_address(rabbit_amqp_session:info(Session)) ]
    end.


has_old_address({ok, Facts}) ->
    Links =
        proplists:get_value(incoming_links, Facts) ++ proplists:get_value(outgoing_links, Facts),
    Addresses = [ Address
                  || Link <- Links,
                     {Key, Address} <- Link,
                     Key =:= source_address orelse Key =:= target_address,
                     is_binary(Address) ],
    [] =/=
    [ Address
      || Address <- Addresses, re:run(Address, "^/(queues/|exchanges/|management$)") =:= nomatch ];
has_old_address({error, _Reason}) ->
    false.


id(Pid) when is_pid(Pid) -> hd(mqctl_channels:ids([Pid]));
id(_None) -> null.


text(Characters) ->
    mqctl_text:from_bytes(unicode:characters_to_binary(Characters)).
