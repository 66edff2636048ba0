%% Moves messages from one cluster to the matching queues in another, using shovels on the receiving
%% cluster. The shovels log in to the old cluster as `user`, and their names start with `prefix`.
%%
%% Source for the keys: RabbitMQ documentation, Configuring Dynamic Shovels.
-module(mqctl_migration).

-export([inventory/1,
         create_user/1,
         delete_user/1,
         create_shovels/1,
         delete_shovels/1,
         percent_encode/1]).


%% What a cluster contains. `clients` is `null` if a broker couldn't list them.
-spec inventory(map()) -> map().
inventory(#{<<"user">> := User, <<"prefix">> := Prefix}) ->
    #{queues := Queues} = mqctl_queues:report(all, true),
    {Own, Foreign} = shovels(Prefix),
    Transient = [ mqctl_queues:counts(Queue) || Queue <- mqctl_queues:all(), not can_move(Queue) ],
    Clients = fun() -> mqctl_clients:addresses(<<"Shovel ", Prefix/binary>>) end,
    #{
      version => list_to_binary(rabbit_misc:version()),
      queues => [ Queue
                  || #{durable := true, name := Name} = Queue <- Queues, not is_reserved(Name) ],
      transientMessages => lists:sum([ mqctl_queues:total(Counts) || #{} = Counts <- Transient ]),
      clients => mqctl_errors:if_known(fun() -> mqctl_errors:or_null(Clients) end, null),
      plugins => rabbit_plugins:active(),
      hasMigrationUser => exists(User),
      shovels => [ #{vhost => mqctl_text:from_bytes(Vhost), name => mqctl_text:from_bytes(Name)}
                   || {Vhost, Name} <- Own ],
      otherLinks => length(Foreign) + length(parameters(<<"federation-upstream">>))
     }.


can_move(Queue) ->
    {resource, _, queue, Name} = amqqueue:get_name(Queue),
    amqqueue:is_durable(Queue) andalso not is_pid(amqqueue:get_exclusive_owner(Queue)) andalso
    not is_reserved(Name).


%% Brokers reject these names from shovels and imports.
is_reserved(<<"amq.", _/binary>>) -> true;
is_reserved(_Name) -> false.


%% Returns `{Vhost, Name}` pairs, split into the migration's shovels and all others.
shovels(Prefix) ->
    All = [ {proplists:get_value(vhost, Row), proplists:get_value(name, Row)}
            || Row <- parameters(<<"shovel">>) ],
    lists:partition(
      fun({_, Name}) -> binary:longest_common_prefix([Name, Prefix]) =:= byte_size(Prefix) end,
      All).


parameters(Component) ->
    rabbit_runtime_parameters:list_component(Component).


%% Creates the user or updates its password. It only gets read access to these virtual hosts.
-spec create_user(map()) -> ok.
create_user(#{<<"user">> := User, <<"vhosts">> := Vhosts} = Input) ->
    By = <<"mqctl">>,
    Password = password(Input),
    ok =
        case exists(User) of
            true -> rabbit_auth_backend_internal:change_password(User, Password, By);
            false -> rabbit_auth_backend_internal:add_user(User, Password, By)
        end,
    [ ok =
          rabbit_auth_backend_internal:set_permissions(
            User, mqctl_text:to_bytes(Vhost), <<>>, <<>>, <<".*">>, By)
      || Vhost <- Vhosts ],

    case rabbit_access_control:check_user_pass_login(User, Password) of
        {ok, _} -> ok;
        _ -> mqctl_errors:fail("the broker rejected the login for `~ts`", [User])
    end.


-spec delete_user(map()) -> ok.
delete_user(#{<<"user">> := User}) ->
    exists(User) andalso (ok = rabbit_auth_backend_internal:delete_user(User, <<"mqctl">>)),
    ok.


exists(User) ->
    rabbit_auth_backend_internal:lookup_user(User) =/= {error, not_found}.


%% Both clusters share the Erlang cookie and the profile's password, so each can derive this without
%% transferring or storing anything. The result reveals neither secret.
password(#{<<"user">> := User, <<"password">> := ProfilePassword}) ->
    mqctl_credentials:fingerprint(
      [atom_to_binary(erlang:get_cookie(), utf8), 0, ProfilePassword, 0, User]).


%% Leaves existing shovels alone, because recreating one would deliver its in-flight messages twice.
-spec create_shovels(map()) -> ok.
create_shovels(#{
                 <<"user">> := User,
                 <<"prefix">> := Prefix,
                 <<"host">> := Host,
                 <<"queues">> := Queues
                } = Input) ->
    Source = ["amqp://", User, ":", password(Input), "@", Host, "/"],
    [ ok =
          rabbit_runtime_parameters:set(
            Vhost, <<"shovel">>, Name, shovel(Source, Vhost, Queue), <<"mqctl">>)
      || Names <- Queues,
         [Vhost, Queue] <- [[ mqctl_text:to_bytes(Text) || Text <- Names ]],
         Name <- [<<Prefix/binary, Queue/binary>>],
         rabbit_runtime_parameters:lookup(Vhost, <<"shovel">>, Name) =:= not_found ],
    ok.


%% The local end needs no user. The source keeps each message until the destination has confirmed
%% it.
shovel(Source, Vhost, Queue) ->
    [{<<"src-protocol">>, <<"amqp091">>},
     {<<"src-uri">>, iolist_to_binary([Source, percent_encode(Vhost)])},
     {<<"src-queue">>, Queue},
     {<<"src-prefetch-count">>, 500},
     {<<"src-delete-after">>, <<"never">>},
     {<<"dest-protocol">>, <<"amqp091">>},
     {<<"dest-uri">>, iolist_to_binary(["amqp:///", percent_encode(Vhost)])},
     {<<"dest-queue">>, Queue},
     {<<"ack-mode">>, <<"on-confirm">>},
     {<<"reconnect-delay">>, 5}].


-spec percent_encode(binary()) -> binary().
percent_encode(Bytes) ->
    iolist_to_binary([ io_lib:format("%~2.16.0B", [Byte]) || <<Byte>> <= Bytes ]).


%% Without `queues`, deletes all of the migration's shovels.
-spec delete_shovels(map()) -> ok.
delete_shovels(#{<<"prefix">> := Prefix, <<"queues">> := Queues}) ->
    {Own, _Foreign} = shovels(Prefix),
    Named = [ {mqctl_text:to_bytes(Vhost), iolist_to_binary([Prefix, mqctl_text:to_bytes(Queue)])}
              || [Vhost, Queue] <- Queues ],
    clear([ Shovel || Shovel <- Named, lists:member(Shovel, Own) ]);
delete_shovels(#{<<"prefix">> := Prefix}) ->
    {Own, _Foreign} = shovels(Prefix),
    clear(Own).


clear(Shovels) ->
    [ rabbit_runtime_parameters:clear(Vhost, <<"shovel">>, Name, <<"mqctl">>)
      || {Vhost, Name} <- Shovels ],
    ok.
