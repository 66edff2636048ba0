%% Reads, writes and deletes application users. `owner` is the tag on the users that mqctl created
%% for a release.
-module(mqctl_users).

-export([read/1, write/1, delete/1, admit/2]).


-spec read(map()) -> map().
read(Input) ->
    Users = with_passwords(Input),
    #{
      problem => first_problem(Users),
      vhosts => rabbit_vhost:list_names(),
      connections => mqctl_errors:if_known(fun() -> mqctl_clients:list(#{}) end, null),
      existing => [ #{
                      name => Name,
                      tags => tags(Name),
                      permissions => permissions(Name),
                      login => mqctl_credentials:accepts(Name, Password)
                     }
                    || #{<<"name">> := Name, password := Password} <- Users, exists(Name) ]
     }.


%% Writes nothing if any user has a problem. Safe to retry.
-spec write(map()) -> #{problem := map() | null}.
write(Input) ->
    Users = with_passwords(Input),
    case first_problem(Users) of
        null -> #{problem => write_each(Users, Input)};
        Problem -> #{problem => Problem}
    end.


write_each([], _Input) ->
    null;
write_each([#{<<"name">> := Name} = User | Others], Input) ->
    try write_user(User, Input) of
        _ -> write_each(Others, Input)
    catch
        _:Reason:Stack -> problem(Name, failed, mqctl_errors:cause(Reason, Stack))
    end.


write_user(#{
             <<"name">> := Name,
             <<"tags">> := Words,
             <<"permissions">> := Rows,
             password := Password
            },
           Input) ->
    #{<<"owner">> := Owner, <<"administrator">> := Administrator} = Input,
    By = <<"mqctl">>,
    Vhosts = [ Vhost || #{<<"vhost">> := Vhost} <- Rows ],
    New = [ Vhost || Vhost <- Vhosts, not rabbit_vhost:exists(Vhost) ],
    [ ok = rabbit_vhost:add(Vhost, By) || Vhost <- New ],
    admit(Administrator, New),

    %% The broker stores a new user and its tags in one write, so an interruption can't leave a user
    %% without its owner tag.
    Tags = [ binary_to_atom(Word, utf8) || Word <- Words ++ [Owner] ],
    exists(Name) orelse (ok = mqctl_versions:add_user(Name, Password, By, Tags)),
    mqctl_credentials:accepts(Name, Password) orelse
    (ok = rabbit_auth_backend_internal:change_password(Name, Password, By)),
    ok = rabbit_auth_backend_internal:set_tags(Name, Tags, By),

    [ ok = rabbit_auth_backend_internal:clear_permissions(Name, Vhost, By)
      || #{vhost := Vhost} <- permissions(Name), not lists:member(Vhost, Vhosts) ],
    [ ok = rabbit_auth_backend_internal:set_permissions(Name, Vhost, Configure, Write, Read, By)
      || #{
           <<"vhost">> := Vhost,
           <<"configure">> := Configure,
           <<"write">> := Write,
           <<"read">> := Read
          } <- Rows ],
    mqctl_credentials:accepts(Name, Password) orelse exit(login_refused).


%% Gives the administrator full access to new virtual hosts, as the management UI does for whoever
%% creates one. Permissions that the administrator already has there stay as they are.
-spec admit(binary() | null, [binary()]) -> ok.
admit(null, _Vhosts) ->
    ok;
admit(Name, Vhosts) ->
    All = <<".*">>,
    [ ok = rabbit_auth_backend_internal:set_permissions(Name, Vhost, All, All, All, <<"mqctl">>)
      || exists(Name), Vhost <- Vhosts -- [ Known || #{vhost := Known} <- permissions(Name) ] ],
    ok.


%% Deletes only the users that still have the owner tag.
-spec delete(map()) -> ok.
delete(#{<<"names">> := Names, <<"owner">> := Owner}) ->
    [ ok = rabbit_auth_backend_internal:delete_user(Name, <<"mqctl">>)
      || Name <- Names, exists(Name), lists:member(Owner, tags(Name)) ],
    ok.


with_passwords(#{<<"users">> := Users, <<"passwords">> := Passwords}) ->
    [ User#{password => maps:get(Name, Passwords)} || #{<<"name">> := Name} = User <- Users ].


first_problem(Users) ->
    Foreign = [ problem(Name, foreign, lists:join("\n", tags(Name)))
                || #{<<"name">> := Name} <- Users,
                   exists(Name),
                   not mqctl_credentials:is_created_by_mqctl(tags(Name)) ],
    Patterns = [ problem(Name, pattern, Pattern)
                 || #{<<"name">> := Name, <<"permissions">> := Rows} <- Users,
                    Row <- Rows,
                    Pattern <- maps:values(maps:remove(<<"vhost">>, Row)),
                    element(1, re:compile(Pattern)) =/= ok ],
    Passwords = [ problem(Name, password, "")
                  || #{<<"name">> := Name, password := Password} <- Users,
                     not mqctl_credentials:accepts(Name, Password),
                     rabbit_credential_validation:validate(Name, Password) =/= ok ],
    hd(Foreign ++ Patterns ++ Passwords ++ [null]).


problem(Name, Kind, Detail) ->
    #{user => Name, kind => Kind, detail => iolist_to_binary(Detail)}.


exists(Name) ->
    rabbit_auth_backend_internal:lookup_user(Name) =/= {error, not_found}.


tags(Name) ->
    {ok, User} = rabbit_auth_backend_internal:lookup_user(Name),
    lists:map(fun rabbit_data_coercion:to_binary/1, internal_user:get_tags(User)).


permissions(Name) ->
    lists:map(fun maps:from_list/1, rabbit_auth_backend_internal:list_user_permissions(Name)).
