%% What a broker actually runs with, in a form that can be compared with a broker from another
%% image.
-module(mqctl_effective).

-export([read/1, settings/2]).


%% Two brokers' digests only match if both get the same `salt`.
-spec read(map()) -> map().
read(#{<<"salt">> := Salt}) ->
    rabbit:is_running() orelse mqctl_errors:fail("the broker is not running"),

    %% `rabbit_plugins:active` would include the plugins' libraries.
    Plugins = [ Name
                || {Name, _, _} <- application:which_applications(),
                   {ok, Dependencies} <- [application:get_key(Name, applications)],
                   lists:member(rabbit, Dependencies) ],

    %% The rest of Erlang's own environment depends on its version.
    Kernel = {kernel, [{net_ticktime, application:get_env(kernel, net_ticktime, 60)}]},
    Environments = [ {Name, application:get_all_env(Name)}
                     || Name <- [rabbit, ra, aten, osiris, amqp_client | Plugins] ],
    #{
      service => mqctl_service:measure(#{<<"clients">> => []}),
      erlang => list_to_integer(erlang:system_info(otp_release)),
      supportedFlags => maps:keys(rabbit_feature_flags:list(all)),
      enabledFlags => maps:keys(rabbit_feature_flags:list(enabled)),
      plugins => mqctl_features:plugin_use(Plugins),
      hasGuest => rabbit_auth_backend_internal:lookup_user(<<"guest">>) =/= {error, not_found},
      settings => maps:from_list([ {Name, settings(Entries, Salt)}
                                   || {Name, Entries} <- [Kernel | Environments] ])
     }.


%% Flattens an application's environment to keys such as `ssl_options.verify`. `undefined` and `[]`
%% count as unset.
-spec settings([{atom(), term()}], binary()) -> #{binary() => #{plain | digest => binary()}}.
settings(Entries, Salt) ->
    maps:from_list([ {Key, describe(Key, Value, Salt)}
                     || {Path, Value} <- leaves([], Entries),
                        Key <- [iolist_to_binary(lists:join(".",
                                                            lists:map(fun erlang:atom_to_binary/1,
                                                                      lists:reverse(Path))))] ]).


%% A path starts with its innermost key.
leaves(_Path, undefined) ->
    [];
leaves([auth_backends] = Path, Backends) ->
    %% Their order matters, and a pair isn't a key with a value.
    [{Path, Backends}];
leaves([loopback_users] = Path, Users) when is_list(Users) ->
    %% RabbitMQ lists `guest` by default, whether or not that user exists.
    [{[guest | Path], lists:member(<<"guest">>, Users)},
     {Path, lists:usort(Users) -- [<<"guest">>]}];
leaves([Key], Word) when is_binary(Word),
                         Key =:= default_queue_type orelse
                         Key =:= queue_leader_locator ->
    leaves([Key], binary_to_atom(Word));
leaves([default_queue_type] = Path, Type) ->
    [{Path,
      maps:get(
        Type,
        #{
          rabbit_classic_queue => classic,
          rabbit_quorum_queue => quorum,
          rabbit_stream_queue => stream
         },
        Type)}];
leaves([signing_keys | _] = Path, Keys) when is_map(Keys) ->
    %% The OAuth 2 plugin adds the keys that it has downloaded.
    leaves(Path, [ Entry || {_, {Format, _}} = Entry <- maps:to_list(Keys), Format =/= json ]);
leaves(Path, Map) when is_map(Map) ->
    leaves(Path, maps:to_list(Map));
leaves(Path, List) when is_list(List) ->
    case length(lists:usort([ Key || {Key, _} <- List, is_atom(Key) ])) =:= length(List) of
        true -> [ Leaf || {Key, Value} <- List, Leaf <- leaves([Key | Path], Value) ];
        false -> [{Path, normalize(List)}]
    end;
leaves(Path, Value) ->
    [{Path, normalize(Value)}].


%% The order of a list can depend on the order of the lines in rabbitmq.conf, and that of a map on
%% the VM.
normalize(List) when is_list(List) ->
    case List =/= [] andalso io_lib:char_list(List) of
        true -> unicode:characters_to_binary(List);
        false -> lists:sort([ normalize(Item) || Item <- List ])
    end;
normalize(Map) when is_map(Map) -> normalize(maps:to_list(Map));
normalize(Tuple) when is_tuple(Tuple) ->
    list_to_tuple([ normalize(Item) || Item <- tuple_to_list(Tuple) ]);
normalize(Local) when is_function(Local); is_pid(Local); is_reference(Local) -> opaque;
normalize(Value) -> Value.


%% Each image has its own directories. What matters is that a file is set, and which certificates
%% are in it.
describe(Key, <<"/", _/binary>> = Value, Salt) ->
    case {matches(Key, "certfile$"), matches(Key, "(file|dir|directory)$")} of
        {true, _} -> digest(file:read_file(Value), Salt);
        {_, true} -> digest(path, Salt);
        _ -> digest(Value, Salt)
    end;
describe(Key, Value, Salt) ->
    case is_plain(Value) andalso
         not matches(Key, "(pass|password|passcode|passphrase|secret|token|key)$") of
        true -> #{plain => print(Value)};
        false -> digest(Value, Salt)
    end.


%% Any text may be a secret, and numbers in a list may be text.
is_plain(List) when is_list(List) ->
    lists:all(fun(Item) -> not is_number(Item) andalso is_plain(Item) end, List);
is_plain(Tuple) when is_tuple(Tuple) ->
    lists:all(fun(Item) -> is_plain(Item) end, tuple_to_list(Tuple));
is_plain(Value) -> is_number(Value) orelse is_atom(Value).


digest(Value, Salt) ->
    #{digest => mqctl_credentials:fingerprint([Salt, print(Value)])}.


print(Value) ->
    unicode:characters_to_binary(io_lib:format("~w", [Value])).


matches(Key, Pattern) ->
    re:run(Key, Pattern, [{capture, none}]) =:= match.
