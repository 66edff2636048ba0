%% This broker's shovels and federation links. Their URIs and errors can contain passwords, which
%% must not leave the broker.
-module(mqctl_links).

-export([list/0]).


%% A shovel can appear twice: once with its definition, which all brokers have, and once with its
%% state.
-spec list() -> [map()].
list() ->
    Defined = [ definition(maps:from_list(Parameter))
                || Parameter <- rabbit_runtime_parameters:list_component(<<"shovel">>) ],
    Shovels = [ shovel(element(1, Row), element(3, Row))
                || Row <- status(rabbit_shovel_status, fun rabbit_shovel_status:status/0) ],
    Defined ++
    Shovels ++
    [ federation_link(maps:from_list(Row))
      || Row <- status(rabbit_federation_status, fun rabbit_federation_status:status/0) ].


status(Server, Read) ->
    [ Row || is_pid(whereis(Server)), Row <- Read() ].


definition(#{vhost := Vhost, name := Name, value := Value}) ->
    Fields = rabbit_data_coercion:to_proplist(Value),
    Uris = lists:flatten([ proplists:get_value(Key, Fields, [])
                           || Key <- [<<"src-uri">>, <<"dest-uri">>] ]),
    #{
      kind => shovel,
      id => id(Vhost, Name),
      source => [ mqctl_clients:text(Source)
                  || {Key, Source} <- Fields,
                     Key =:= <<"src-queue">> orelse Key =:= <<"src-exchange">> ],
      peers => lists:append([ peer(Uri) || Uri <- Uris ])
     }.


shovel(Name, State) when not is_tuple(Name) -> shovel({<<"/">>, Name}, State);
shovel({Vhost, Name}, {terminated, Reason}) ->
    #{kind => shovel, id => id(Vhost, Name), state => terminated, reason => reason(Reason)};
shovel({Vhost, Name}, {State, _Facts}) -> #{kind => shovel, id => id(Vhost, Name), state => State};
shovel({Vhost, Name}, State) -> #{kind => shovel, id => id(Vhost, Name), state => State}.


federation_link(#{vhost := Vhost, upstream := Upstream, type := Type, status := State} = Link) ->
    #{
      kind => federation,
      id => id(Vhost, Upstream),
      source => [mqctl_clients:text(map_get(Type, Link))],
      peers => peer(maps:get(uri, Link, <<>>)),
      state => State,
      reason => reason(maps:get(error, Link, null))
     }.


id(Vhost, Name) ->
    [mqctl_clients:text(Vhost), mqctl_clients:text(Name)].


%% `USER@HOST:PORT`, or nothing for the local cluster. An `@` after the host means an unescaped
%% password, so such URIs are skipped.
peer(Uri) ->
    case catch re:run(Uri,
                      "^amqps?://(?:([^:@/]*)(?::[^@/]*)?(@))?([^@/?]+)[^@]*$",
                      [{capture, all_but_first, binary}]) of
        {match, Parts} -> [mqctl_text:from_bytes(iolist_to_binary(Parts))];
        _ -> []
    end.


reason(null) ->
    null;
reason({shutdown, Reason}) ->
    reason(Reason);
reason(Reason) ->
    case catch re:run(Reason, "^[a-z ]+$") of
        {match, _} -> mqctl_text:from_bytes(iolist_to_binary(Reason));
        _ -> mqctl_errors:cause(Reason)
    end.
