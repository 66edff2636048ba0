%% Exports, imports and deletes definitions: users, virtual hosts, queues, policies and the like.
-module(mqctl_definitions).

-export([export/1, import/1, find_refused/1, delete/1, first_refused/3]).


-spec export(map()) -> {json, binary()}.
export(_Input) ->
    require_settled(),
    Definitions = with_readable_name(all_definitions()),
    Json =
        try
            mqctl_request:encode(Definitions)
        catch
            error:{invalid_byte, _, _} -> fail_on_invalid_text()
        end,

    %% RabbitMQ 3.10 encodes invalid UTF-8 as U+FFFD, which would silently change a routing key.
    replacements(Json) =:= 0 orelse
    replacements(Json) =:= replacements(term_to_binary(Definitions)) orelse
    fail_on_invalid_text(),
    {json, Json}.


%% A `cluster_name` from rabbitmq.conf is stored as Latin-1. No import uses it, so it must not keep
%% the other definitions from being saved.
with_readable_name(#{global_parameters := Parameters} = Definitions) ->
    Definitions#{global_parameters := [ readable_name(Parameter) || Parameter <- Parameters ]};
with_readable_name(Definitions) ->
    Definitions.


readable_name(#{<<"name">> := cluster_name, <<"value">> := Name} = Parameter) when is_binary(Name) ->
    Parameter#{<<"value">> := mqctl_text:from_bytes(Name)};
readable_name(Parameter) ->
    Parameter.


fail_on_invalid_text() ->
    mqctl_errors:fail(
      "RabbitMQ cannot export its definitions: a name or routing key is not valid UTF-8").


all_definitions() ->
    try
        rabbit_definitions:all_definitions()
    catch
        error:Reason:Stack ->
            lists:keymember(runtime_parameter_definition, 2, Stack) andalso
            mqctl_errors:fail(
              "RabbitMQ cannot export its definitions: "
              "3.10 fails on parameters such as `federation-upstream-set`"),
            erlang:raise(error, Reason, Stack)
    end.


replacements(Bytes) ->
    length(binary:matches(Bytes, <<16#FFFD/utf8>>)).


%% Fails with RabbitMQ's own reason. `expectedBrokers` is set if RabbitMQ skips all queues and
%% bindings because it's waiting for that many brokers.
-spec import(map()) -> map().
import(#{<<"definitions">> := Definitions, <<"administrator">> := Administrator} = Input) ->
    require_settled(),
    New = [ Name
            || #{<<"name">> := Name} <- maps:get(<<"vhosts">>, Definitions, []),
               not rabbit_vhost:exists(Name) ],
    Result = try_import(with_current_passwords(Definitions, maps:get(<<"keepsPasswords">>, Input))),

    %% A failed import may have created them too, and the next attempt won't see them as new.
    mqctl_users:admit(Administrator, lists:filter(fun rabbit_vhost:exists/1, New)),
    case Result of
        ok -> #{expectedBrokers => expected_brokers()};
        {error, Reason} -> mqctl_errors:fail("~ts", [reason_text(Reason)])
    end.


expected_brokers() ->
    Formation = application:get_env(rabbit, cluster_formation, []),
    Expected = proplists:get_value(target_cluster_size_hint, Formation, 1),
    hd([ Expected || Expected > length(mqctl_versions:members()) ] ++ [null]).


%% RabbitMQ clears the password of an existing user that is imported without one. So a user that
%% keeps its password, or has none in the file, is imported with its current hash.
with_current_passwords(#{<<"users">> := Users} = Definitions, KeepsAll) ->
    Definitions#{<<"users">> := [ with_current_password(User, KeepsAll) || User <- Users ]};
with_current_passwords(Definitions, _KeepsAll) ->
    Definitions.


with_current_password(#{<<"name">> := Name} = User, KeepsAll) ->
    Fields = [<<"password">>, <<"password_hash">>],
    IsSet = fun(Field) -> not lists:member(maps:get(Field, User, null), [null, <<>>]) end,
    Keeps = KeepsAll orelse not lists:any(IsSet, Fields),
    case rabbit_auth_backend_internal:lookup_user(Name) of
        {ok, Existing} when Keeps ->
            Hash = base64:encode(internal_user:get_password_hash(Existing)),
            Algorithm = rabbit_auth_backend_internal:hashing_module_for_user(Existing),
            Rest = maps:without(Fields, User),
            Rest#{
              <<"password_hash">> => Hash,
              <<"hashing_algorithm">> => atom_to_binary(Algorithm, utf8)
             };
        _ ->
            User
    end.


try_import(Definitions) ->
    try
        rabbit_definitions:import_raw(iolist_to_binary(rabbit_json:encode(Definitions)))
    catch
        error:undef:Stack -> {error, mqctl_errors:cause(undef, Stack)};
        _:Crash -> {error, Crash}
    end.


reason_text(Reason) ->
    case catch unicode:characters_to_binary(Reason) of
        Text when is_binary(Text) -> Text;
        _ -> unicode:characters_to_binary(io_lib:format("~0tp", [Reason]))
    end.


%% Retries a rejected import piece by piece, because most RabbitMQ errors don't identify the entry.
-spec find_refused(map()) ->
          #{kind := binary(), position := non_neg_integer(), reason := binary()} | null.
find_refused(#{<<"definitions">> := Definitions}) ->
    require_settled(),
    Kinds = [<<"vhosts">>,
             <<"users">>,
             <<"permissions">>,
             <<"topic_permissions">>,
             <<"global_parameters">>,
             <<"exchanges">>,
             <<"policies">>,
             <<"parameters">>,
             <<"queues">>,
             <<"bindings">>],
    find_refused(Kinds, with_current_passwords(Definitions, true), maps:without(Kinds, Definitions)).


find_refused([], _Definitions, _Header) ->
    null;
find_refused([Kind | Later], Definitions, Header) ->
    Import = fun(Entries) -> try_import(Header#{Kind => Entries}) end,
    case first_refused(Import, maps:get(Kind, Definitions, []), 0) of
        none -> find_refused(Later, Definitions, Header);
        {Position, Reason} -> #{kind => Kind, position => Position, reason => reason_text(Reason)}
    end.


%% Bisects a rejected list down to one entry. `First` is the offset of `Entries` in the full list.
-spec first_refused(fun((list()) -> ok | {error, term()}), list(), non_neg_integer()) ->
          {non_neg_integer(), term()} | none.
first_refused(Import, Entries, First) ->
    case Import(Entries) of
        ok ->
            none;
        {error, Reason} when length(Entries) =< 1 ->
            {First, Reason};
        {error, _} ->
            {Left, Right} = lists:split(length(Entries) div 2, Entries),
            case first_refused(Import, Left, First) of
                none -> first_refused(Import, Right, First + length(Left));
                Found -> Found
            end
    end.


%% Deletes the entries in reverse order. An entry that clients are using must be marked `inUse`,
%% which means that the user confirmed it.
-spec delete(map()) -> ok.
delete(#{<<"entries">> := Entries}) ->
    require_settled(),
    Clients = mqctl_clients:list(#{}),
    [ refuse(Entry)
      || #{<<"inUse">> := false, <<"clients">> := #{} = Filter} = Entry <- Entries,
         Client <- Clients,
         mqctl_clients:is_selected(Client, Filter) ],
    [ deletable_queue(Entry) || #{<<"kind">> := <<"queues">>} = Entry <- Entries ],

    %% Parameters go first, because a shovel would redeclare its queues.
    {Parameters, Others} =
        lists:partition(fun(#{<<"kind">> := Kind}) -> Kind =:= <<"parameters">> end, Entries),
    Delete = fun(#{<<"kind">> := Kind, <<"names">> := Names} = Entry) ->
                     mqctl_limits:safe_point(),
                     may_exist(Kind, Names) andalso delete(Kind, Names, Entry, <<"mqctl">>)
             end,
    lists:foreach(Delete, Parameters ++ lists:reverse(Others)).


%% An earlier call may have deleted the entry's user or virtual host, which RabbitMQ treats as an
%% error.
may_exist(<<"global_parameters">>, _Names) ->
    true;
may_exist(<<"users">>, [User]) ->
    rabbit_auth_backend_internal:lookup_user(User) =/= {error, not_found};
may_exist(Kind,
          [Vhost, User | _]) when Kind =:= <<"permissions">>; Kind =:= <<"topic_permissions">> ->
    rabbit_vhost:exists(Vhost) andalso may_exist(<<"users">>, [User]);
may_exist(_Kind, [Vhost | _]) ->
    rabbit_vhost:exists(Vhost).


delete(<<"parameters">>, [Vhost, Component, Name], _Entry, By) ->
    rabbit_runtime_parameters:clear(Vhost, Component, Name, By);
delete(<<"bindings">>,
       [Vhost, Source, Type, Destination, Key],
       #{<<"arguments">> := Arguments},
       By) ->
    Exchange = rabbit_misc:r(Vhost, exchange, Source),
    Target = rabbit_misc:r(Vhost, binary_to_atom(Type, utf8), Destination),
    Bindings = rabbit_binding:list_for_source_and_destination(Exchange, Target),
    [ rabbit_binding:remove(Binding, By)
      || {Binding, {_, ItsKey, _, Table}} <- lists:zip(Bindings, mqctl_bindings:describe(Bindings)),
         ItsKey =:= Key,
         as_in_json(Table) == Arguments ];
delete(<<"queues">>, _Names, #{<<"inUse">> := InUse} = Entry, By) ->
    %% The queue has no bindings now, so this second check is the one that counts. A classic queue
    %% checks once more itself.
    [ rabbit_amqqueue:delete(Queue,
                             false,
                             mqctl_queues:type(Queue) =:= classic andalso not InUse,
                             By)
      || Queue <- deletable_queue(Entry) ];
delete(<<"exchanges">>, [Vhost, Name], _Entry, By) ->
    rabbit_exchange:delete(rabbit_misc:r(Vhost, exchange, Name), false, By);
delete(<<"policies">>, [Vhost, Name], _Entry, By) ->
    rabbit_policy:delete(Vhost, Name, By);
delete(<<"global_parameters">>, [Name], _Entry, By) ->
    rabbit_runtime_parameters:clear_global(binary_to_atom(Name, utf8), By);
delete(<<"topic_permissions">>, [Vhost, User, Exchange], _Entry, By) ->
    rabbit_auth_backend_internal:clear_topic_permissions(User, Vhost, Exchange, By);
delete(<<"permissions">>, [Vhost, User], _Entry, By) ->
    rabbit_auth_backend_internal:clear_permissions(User, Vhost, By);
delete(<<"users">>, [User], _Entry, By) ->
    rabbit_auth_backend_internal:delete_user(User, By);
delete(<<"vhosts">>, [Vhost], Entry, By) ->
    lists:member(Vhost, lists:map(fun amqqueue:get_vhost/1, mqctl_queues:all())) andalso
    refuse(Entry),
    rabbit_vhost:delete(Vhost, By).


%% Returns `[Queue]`, or `[]` if the queue is gone.
deletable_queue(#{<<"names">> := [Vhost, Name], <<"inUse">> := InUse} = Entry) ->
    case rabbit_amqqueue:lookup(rabbit_misc:r(Vhost, queue, Name)) of
        {ok, Queue} ->
            InUse orelse is_unused(Queue) orelse refuse(Entry),
            [Queue];
        _ ->
            []
    end.


%% Stream counts lag by a few seconds, so they can't prove that a stream is unused.
is_unused(Queue) ->
    mqctl_queues:type(Queue) =/= stream andalso
    mqctl_queues:counts(Queue) =:= #{ready => 0, unacked => 0, delayed => 0, consumers => 0}.


refuse(#{<<"description">> := Description}) ->
    mqctl_errors:fail("~ts is now in use; rerun the command to get a new plan", [Description]).


as_in_json([]) -> #{};
as_in_json(Table) ->
    rabbit_json:decode(iolist_to_binary(rabbit_json:encode(rabbit_misc:amqp_table(Table)))).


require_settled() ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),
    mqctl_recreation_record:require_none().
