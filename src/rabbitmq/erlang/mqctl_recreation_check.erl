%% Finds out whether queues can be recreated without losing anything, and what clients will notice.
-module(mqctl_recreation_check).

-export([inspect/1, entries/1, all_obstacles/1, obstacles/1, needs_delivery_limit/1, contents/1, known_empty/1]).

%% A queue's `name`, its `old` and `new` shapes, and that of its `holding` queue.
-type entry() :: map().

%% A `cause`, the `queue` that it applies to, and the `detail` that its cure has to name.
-type obstacle() :: map().


%% Each of the `queues` has a `change` for `mqctl_shapes:requested`. Those that are part of an
%% `unfinished` recreation are left out.
-spec inspect(map()) -> map().
inspect(#{<<"queues">> := Requests}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    Unfinished = mqctl_recreation_record:describe(),
    Taken = [ Queue
              || #{queues := Queues, holdingQueues := Holding} <- [Unfinished], Queue <- Queues ++ Holding ],
    Entries = [ Entry
                || Requests =/= [],
                   Entry <- entries(Requests),
                   Taken =:= [] orelse not lists:member(names(map_get(name, Entry)), Taken) ],
    maps:put(unfinished, Unfinished, assess(Entries)).


assess([]) ->
    #{};
assess(Entries) ->
    Vhosts = vhosts(Entries),
    #{
      queues => [ describe(Entry) || Entry <- Entries ],
      obstacles => all_obstacles(Entries),
      connections => length(mqctl_vhost_closure:connections(Vhosts)),
      temporary => [ Temporary || Queue <- queues_in(Vhosts), Temporary <- if_temporary(Queue) ]
     }.


%% Skips the queues that are gone, or that have their new shape already.
-spec entries([map()]) -> [entry()].
entries(Requests) ->
    Queues = mqctl_queues:shared(),
    ByName = maps:from_list(lists:zip(lists:map(fun amqqueue:get_name/1, Queues), Queues)),
    Resource = fun(Queue) ->
                       Bytes = fun(Key) -> mqctl_text:to_bytes(map_get(Key, Queue)) end,
                       rabbit_misc:r(Bytes(<<"vhost">>), queue, Bytes(<<"name">>))
               end,
    Entries = [ #{
                  name => Name,
                  old => Old,
                  new => New,
                  holding => mqctl_shapes:of_holding_queue(Queue, map_get(broker, New)),
                  bindings => [],
                  messages => null
                 }
                || Request <- Requests,
                   Name <- [Resource(map_get(<<"queue">>, Request))],
                   {ok, Queue} <- [maps:find(Name, ByName)],
                   Old <- [mqctl_shapes:of_queue(Queue)],
                   New <- [mqctl_shapes:requested(Old, map_get(<<"change">>, Request))] ],

    Wanted = [ {map_get(name, Entry), map_get(new, Entry)} || Entry <- Entries ],
    Misfits = maps:from_list([ {Name, true} || Name <- mqctl_shapes:misfits(Wanted, Queues) ]),
    [ Entry || Entry <- Entries, is_map_key(map_get(name, Entry), Misfits) ].


describe(#{name := Name, old := Old, new := New} = Entry) ->
    [Before, After] = [ mqctl_shapes:preview(Name, Shape) || Shape <- [Old, New] ],
    #{
      queue => names(Name),
      messages => element(1, contents(Name)),
      newType => map_get(type, New),
      changesPriorities => priorities(Old) =/= priorities(New),
      oldPolicy => policy_name(Before),
      newPolicy => policy_name(After),
      getsDeliveryLimit => needs_delivery_limit(Entry)
     }.


%% Since RabbitMQ 4, every quorum queue has priorities of its own.
priorities(#{type := quorum}) -> rabbit_misc:version() >= "4";
priorities(#{arguments := Arguments}) ->
    hd([ Highest || {<<"x-max-priority">>, _, Highest} <- Arguments ] ++ [false]).


policy_name(Queue) ->
    case rabbit_policy:name(Queue) of
        Name when is_binary(Name) -> mqctl_text:from_bytes(Name);
        _None -> null
    end.


%% `lifetime` is how many milliseconds the queue outlasts its clients.
if_temporary(Queue) ->
    IsBound = is_pid(amqqueue:get_exclusive_owner(Queue)) orelse is_kept_by_consumers(Queue),
    Lifetimes = [ 0 || IsBound ] ++
        [ mqctl_messages:setting(Queue, <<"expires">>) || has_setting(Queue, <<"expires">>) ],
    [ #{
        queue => names(amqqueue:get_name(Queue)),
        messages => mqctl_queues:total(mqctl_queues:counts(Queue)),
        lifetime => Lifetime
       }
      || Lifetime <- lists:sublist(Lifetimes, 1), is_integer(Lifetime) ].


is_kept_by_consumers(Queue) ->
    HasConsumers = fun() -> element(3, rabbit_amqqueue:stat(Queue)) > 0 end,
    amqqueue:is_auto_delete(Queue) andalso mqctl_errors:or_else(HasConsumers, false).


%% Much faster than `mqctl_queues:settings`.
has_setting(Queue, Key) ->
    lists:keymember(<<"x-", Key/binary>>, 1, amqqueue:get_arguments(Queue)) orelse
    rabbit_policy:get(Key, Queue) =/= undefined.


%% Since RabbitMQ 4, a quorum queue drops a message after 20 deliveries, which a classic queue never
%% did.
-spec needs_delivery_limit(entry()) -> boolean().
needs_delivery_limit(Entry) ->
    New = map_get(new, Entry),
    {map_get(type, map_get(old, Entry)), map_get(type, New)} =:= {classic, quorum} andalso
    rabbit_misc:version() >= "4" andalso
    not has_setting(mqctl_shapes:preview(map_get(name, Entry), New), <<"delivery-limit">>).


-spec all_obstacles([entry()]) -> [obstacle()].
all_obstacles(Entries) ->
    case mqctl_versions:series(node()) < {3, 9} of
        true -> [ obstacle(map_get(name, Entry), {oldVersion, null}) || Entry <- Entries ];
        false -> lasting_obstacles(Entries) ++ obstacles(Entries)
    end.


%% The obstacles that don't depend on the messages.
lasting_obstacles(Entries) ->
    Senders = maps:from_list(shovel_endpoints() ++ delayed_routes(vhosts(Entries))),
    [ obstacle(Name, Cause)
      || Entry <- Entries,
         Name <- [map_get(name, Entry)],
         Cause <- lists:sublist([ Found || {ok, Found} <- [maps:find(Name, Senders)] ] ++
                                lasting_causes(Entry),
                                1) ].


lasting_causes(Entry) ->
    Name = map_get(name, Entry),
    HasOperatorPolicy = fun() ->
                                Queue = mqctl_shapes:preview(Name, map_get(new, Entry)),
                                amqqueue:get_operator_policy(Queue) =/= undefined
                        end,
    Running = [ Queue || {ok, Queue} <- [rabbit_amqqueue:lookup(Name)] ],
    [ {autoDelete, null} || lists:any(fun(Queue) -> is_kept_by_consumers(Queue) end, Running) ] ++
    [ {federation, null} || lists:any(fun(Queue) -> is_federated(Queue) end, Running) ] ++
    [ {operatorPolicy, null} || needs_delivery_limit(Entry), HasOperatorPolicy() ].


is_federated(Queue) ->
    Tags = fun() ->
                   [ element(2, Consumer) || Consumer <- rabbit_amqqueue:consumers(Queue) ]
           end,
    lists:any(fun(Key) -> has_setting(Queue, Key) end,
              [<<"federation-upstream">>, <<"federation-upstream-set">>, <<"internal-purpose">>]) orelse
    [ Link || <<"federation-link-", Link/binary>> <- mqctl_errors:or_else(Tags, []) ] =/= [].


%% A URI doesn't tell whether its host is this cluster, so only the virtual host is compared. A
%% `local` shovel has no connection to close, so it matters even if it publishes to an exchange.
shovel_endpoints() ->
    [ {rabbit_misc:r(Vhost, queue, Queue), {shovel, proplists:get_value(name, Shovel)}}
      || Shovel <- rabbit_runtime_parameters:list_component(<<"shovel">>),
         Fields <- [rabbit_data_coercion:to_proplist(proplists:get_value(value, Shovel))],
         Side <- [<<"src">>, <<"dest">>],
         Field <- [fun(Key) -> proplists:get_value(<<Side/binary, "-", Key/binary>>, Fields) end],
         Vhost <- lists:usort([ vhost_of(Uri) || Uri <- lists:flatten([Field(<<"uri">>)]) ]),
         Queue <- [ Named || Named <- [Field(<<"queue">>)], is_binary(Named) ] ++
                  [ filename:basename(Path) || Path <- [Field(<<"address">>)], is_binary(Path) ] ++
                  [ Routed
                    || Side =:= <<"dest">>,
                       Field(<<"protocol">>) =:= <<"local">>,
                       is_binary(Field(<<"exchange">>)),
                       Routed <- reached_by(Vhost, Field(<<"exchange">>), undefined) ] ].


vhost_of(Uri) ->
    case catch re:run(Uri, "^[a-z]+://[^/?]*/([^?]+)", [{capture, [1], binary}]) of
        {match, [Encoded]} -> proplists:get_value(<<"v">>, uri_string:dissect_query(<<"v=", Encoded/binary>>));
        _ -> <<"/">>
    end.


%% Such an exchange publishes on its own, long after it has confirmed a message.
delayed_routes(Vhosts) ->
    [ {rabbit_misc:r(Vhost, queue, Queue), {delayedExchange, Exchange}}
      || {resource, Vhost, _, Exchange} <- proplists:get_value('x-delayed-message', mqctl_exchanges:by_type(), []),
         lists:member(Vhost, Vhosts),
         Queue <- reached_by(Vhost, Exchange, undefined) ].


reached_by(Vhost, Exchange, Key) ->
    element(2, mqctl_dead_letters:route(Vhost, Exchange, Key)).


%% The obstacles that come and go with the messages. Only a check without clients is final.
-spec obstacles([entry()]) -> [obstacle()].
obstacles(Entries) ->
    Queues = queues_in(vhosts(Entries)),
    Empty = known_empty(Queues),
    Sized = [ {Entry, case is_map_key(Name, Empty) of true -> {0, 0}; false -> contents(Name) end}
              || Entry <- Entries, Name <- [map_get(name, Entry)] ],
    Sources = dead_letter_sources([ Queue || Queue <- Queues, not is_map_key(amqqueue:get_name(Queue), Empty) ]),
    OfQueues = [ obstacle(Name, Cause)
                 || {Entry, Size} <- Sized,
                    Name <- [map_get(name, Entry)],
                    Size =/= {0, 0} orelse is_map_key(Name, Sources),
                    Cause <- lists:sublist(causes(Entry, Size) ++
                                           [ {deadLetters, element(4, Source)}
                                             || Source <- maps:get(Name, Sources, []), Source =/= Name ],
                                           1) ],
    OfQueues ++ lack_of_slots(Sized) ++ lack_of_room([ {Entry, Size} || {Entry, {Count, _} = Size} <- Sized, is_integer(Count), Count > 0 ]).


%% The names of the classic queues that say they have no messages. One call asks all of a broker's.
-spec known_empty([tuple()]) -> #{tuple() => true}.
known_empty(Queues) ->
    Answers = [ mqctl_errors:or_else(fun() -> mqctl_contents:ask_classic(Broker, Queues, [messages]) end, [])
                || Broker <- mqctl_versions:running_members() ],
    Empty = {{'_', {ok, [{name, '$1'}, {messages, 0}]}}, [], [{{'$1', true}}]},
    maps:from_list(mqctl_columns:match(lists:append(Answers), Empty)).


%% All messages and their bytes, including the ones that consumers are about to return. Both are
%% `null` if the queue doesn't respond.
-spec contents(tuple()) -> {non_neg_integer() | null, non_neg_integer() | null}.
contents(Name) ->
    Read = fun() ->
                   {ok, Queue} = rabbit_amqqueue:lookup(Name),
                   contents(mqctl_queues:type(Queue), Queue)
           end,
    mqctl_errors:or_else(Read, {null, null}).


contents(classic, Queue) ->
    [{_, Count}, {_, Bytes}] = rabbit_amqqueue:info(Queue, [messages, message_bytes]),
    true = is_integer(Count),
    {Count, Bytes};
contents(quorum, Queue) ->
    {ok, {_, Overview}, _} = ra:leader_query(amqqueue:get_pid(Queue), {rabbit_fifo, overview, []}),
    {map_get(num_messages, Overview),
     map_get(enqueue_message_bytes, Overview) + map_get(checkout_message_bytes, Overview)}.


causes(_Entry, {null, _}) ->
    [{silent, null}];
causes(_Entry, {0, _}) ->
    [];
causes(#{name := Name, old := Old, new := New, holding := Holding}, {Count, Bytes}) ->
    {ok, Queue} = rabbit_amqqueue:lookup(Name),
    Holder = mqctl_shapes:preview(mqctl_recreation_record:holding_name(Name, 1), Holding),

    %% A quorum queue counts each message's headers too.
    Margin = Count * lists:sum([ 256 || map_get(type, Old) =/= map_get(type, New) ]),
    Limits = [{<<"max-length">>, Count}, {<<"max-length-bytes">>, Bytes + Margin}],

    [ {expiring, null} || mqctl_expiry:first_message(Queue) =/= null ] ++
    [ {delayed, null} || #{delayed := Delayed} <- [mqctl_queues:counts(Queue)], Delayed > 0 ] ++
    [ {Cause, Key}
      || {Cause, Each} <- [{oldSetting, Queue},
                           {newSetting, mqctl_shapes:preview(Name, New)},
                           {holdingSetting, Holder}],
         Settings <- [mqctl_queues:settings(Each)],
         {Key, Needed} <- [{<<"message-ttl">>, infinity}, {<<"expires">>, lifetime(Cause)} | Limits],
         is_map_key(Key, Settings),
         map_get(Key, Settings) < Needed ].


%% How long a queue has to last without consumers. Nobody is ever going to use a holding queue.
lifetime(holdingSetting) -> infinity;
lifetime(_OwnQueue) -> 3600000.


%% For each queue, the queues with messages that can dead-letter into it.
dead_letter_sources(Queues) ->
    Starts = [ {Start, amqqueue:get_name(Queue)}
               || Queue <- Queues,
                  has_setting(Queue, <<"dead-letter-exchange">>),
                  lists:member(mqctl_queues:type(Queue), [classic, quorum]),
                  element(1, contents(amqqueue:get_name(Queue))) =/= 0,
                  Start <- mqctl_queue_facts:route_start(Queue, mqctl_queues:settings(Queue)) ],

    %% Two sources are enough to find one that isn't the target itself.
    mqctl_columns:group([ {rabbit_misc:r(Vhost, queue, Target), Source}
                          || {{Vhost, Exchange, Key}, Sources} <- maps:to_list(mqctl_columns:group(Starts)),
                             Target <- reached_by(Vhost, Exchange, Key),
                             Source <- lists:sublist(Sources, 2) ]).


%% Each queue with messages needs a holding queue, and a trial needs one queue before that.
lack_of_slots(Sized) ->
    ByVhost = mqctl_columns:group([ {element(2, Name), {Name, Size}}
                                    || {Entry, Size} <- Sized, Name <- [map_get(name, Entry)] ]),
    [ obstacle(Name, {queueLimit, integer_to_binary(Needed)})
      || {Vhost, Queues} <- maps:to_list(ByVhost),
         Needed <- [max(1, length([ Name || {Name, Size} <- Queues, Size =/= {0, 0} ]))],
         rabbit_vhost_limit:would_exceed_queue_limit(Needed, Vhost) =/= false,
         {Name, _} <- Queues ].


%% A broker may keep both the holding queue's and the new queue's files for a while.
lack_of_room([]) ->
    [];
lack_of_room(Sized) ->
    Needed = fun(Broker) ->
                     lists:sum([ 2 * (Bytes + 256 * Count)
                                 || {#{new := New}, {Count, Bytes}} <- Sized,
                                    map_get(type, New) =:= quorum orelse map_get(broker, New) =:= Broker ])
             end,
    Ask = fun(Broker, Function) -> erpc:call(Broker, rabbit_disk_monitor, Function, [], 5000) end,

    [ #{cause => alarm, queue => null, detail => null}
      || lists:keymember(resource_limit, 1, [ Id || {Id, _} <- rabbit_alarm:get_alarms(), is_tuple(Id) ]) ] ++
    [ #{cause => disk, queue => null, detail => Broker, bytes => Missing}
      || Broker <- mqctl_versions:running_members(),
         Free <- [Ask(Broker, get_disk_free)],
         is_integer(Free),
         Missing <- [Needed(Broker) + Ask(Broker, get_disk_free_limit) - Free],
         Missing > 0 ].


obstacle(Name, {Cause, null}) ->
    #{cause => Cause, queue => names(Name), detail => null};
obstacle(Name, {Cause, Detail}) ->
    #{cause => Cause, queue => names(Name), detail => mqctl_text:from_bytes(Detail)}.


names(Name) ->
    hd(mqctl_recreation_record:named([Name])).


vhosts(Entries) ->
    lists:usort([ element(2, map_get(name, Entry)) || Entry <- Entries ]).


queues_in(Vhosts) ->
    lists:append([ rabbit_amqqueue:list(Vhost) || Vhost <- Vhosts ]).
