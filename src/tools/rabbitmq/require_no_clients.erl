% Stops before the first deletion if a client has connected since the plan, and depends on one of the `Entries`.
Present = lists:usort(Connections()),
IsSelected = fun(Wanted, Actual) -> Wanted =:= null orelse Wanted =:= Actual end,
[exit(binary_to_list(<<Description/binary, " is in use now; run the command again for a new plan">>))
  || #{<<"inUse">> := false, <<"description">> := Description,
       <<"clients">> := #{<<"user">> := WantedUser, <<"vhost">> := WantedVhost}} <- Entries,
     #{user := ConnectedUser, vhost := ConnectedVhost} <- Present,
     IsSelected(WantedUser, ConnectedUser), IsSelected(WantedVhost, ConnectedVhost)],
