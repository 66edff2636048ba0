%% Client connections across all protocols and running brokers.
-module(mqctl_clients).

-export([list/1, addresses/1, is_selected/2, text/1]).


%% Every user and virtual host pair with a connection.
-spec list(map()) -> [#{user := binary(), vhost := binary()}].
list(_Input) ->
    Tracked = rabbit_connection_tracking:list(),
    Pairs = mqctl_records:fields(tracked_connection, [username, vhost], Tracked),
    lists:usort([ #{user => text(User), vhost => text(Vhost)}
                  || {User, Vhost} <- lists:usort(Pairs), is_binary(Vhost) ]).


%% `null` in the filter selects every user, or every virtual host.
-spec is_selected(map(), map()) -> boolean().
is_selected(#{user := User, vhost := Vhost},
            #{<<"user">> := WantedUser, <<"vhost">> := WantedVhost}) ->
    lists:member(WantedUser, [null, User]) andalso lists:member(WantedVhost, [null, Vhost]).


%% All connections from outside the brokers, except those whose name contains `Excluded`. Fails if a
%% broker doesn't respond.
-spec addresses(binary()) -> [map()].
addresses(Excluded) ->
    Add = fun(Rows, Found) -> Found ++ addresses(Rows, Excluded) end,
    lists:append([ mqctl_metrics:fold_facts(Broker, connection_created, Add, [])
                   || Broker <- mqctl_versions:running_members() ]).


addresses(Rows, Excluded) ->
    [ #{
        host => host(Facts),
        port => port(proplists:get_value(peer_port, Facts)),
        user => text(proplists:get_value(user, Facts))
       }
      || Facts <- Rows,
         proplists:get_value(type, Facts) =/= direct,
         binary:match(name(proplists:get_value(client_properties, Facts)), Excluded) =:= nomatch ].


name(Properties) ->
    case is_list(Properties) andalso lists:keyfind(<<"connection_name">>, 1, Properties) of
        {_, _, Name} when is_binary(Name) -> Name;
        _ -> <<>>
    end.


%% With reverse lookups, the host is a name.
host(Facts) ->
    case proplists:get_value(peer_host, Facts) of
        Address when is_tuple(Address) -> list_to_binary(rabbit_misc:ntoa(Address));
        Name -> text(Name)
    end.


port(Port) when is_integer(Port) -> Port;
port(_Unknown) -> null.


-spec text(binary() | atom() | string()) -> binary().
text(Value) ->
    mqctl_text:from_bytes(rabbit_data_coercion:to_binary(Value)).
