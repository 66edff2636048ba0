%% How well this broker serves its clients. A rollout compares that before and after a restart.
-module(mqctl_service).

-export([measure/1]).


%% Without `clients`, this is the baseline, which records who uses the broker and how much. With
%% them, it reports which ones the broker would refuse. Returns `null` until the broker has booted.
-spec measure(map()) -> map() | null.
measure(Input) ->
    case rabbit:is_running() of
        true ->
            Listeners = mqctl_listeners:open(),
            maps:merge(about_broker(Listeners, Input), about_clients(Listeners, Input));
        false ->
            null
    end.


about_broker(Listeners, Input) ->
    Login = mqctl_probe:log_in(Listeners, Input),
    Stopped = [ Vhost
                || Vhost <- lists:sort(rabbit_vhost:list_names()),
                   not rabbit_vhost_sup_sup:is_vhost_alive(Vhost) ],
    #{
      version => list_to_binary(rabbit_misc:version()),
      peers => length(maps:get(up, mqctl_health:peers()) -- [node()]),
      memory => resource(memory,
                         vm_memory_monitor:get_process_memory(),
                         vm_memory_monitor:get_memory_limit()),
      disk => resource(disk,
                       rabbit_disk_monitor:get_disk_free(),
                       rabbit_disk_monitor:get_disk_free_limit()),
      stoppedVhosts => [ mqctl_text:from_bytes(Vhost, 128) || Vhost <- lists:sublist(Stopped, 10) ],
      listeners => [ mqctl_listeners:check(Listener) || Listener <- Listeners ],
      login => Login,
      limits => mqctl_demand:limits()
     }.


about_clients(Listeners, #{<<"clients">> := Clients}) ->
    #{
      refused => [ #{client => Client, refusal => Refusal}
                   || {Client, Refusal} <- mqctl_admission:refused(Clients, Listeners) ]
     };
about_clients(Listeners, _Input) ->
    %% If the prediction is already wrong for a connected client, it would prove nothing later.
    Connected = mqctl_errors:if_known(clients, fun() -> mqctl_admission:connected() end, []),
    {Unpredictable, _} = lists:unzip(mqctl_admission:refused(Connected, Listeners)),

    Demand = fun() -> mqctl_errors:or_else(fun() -> mqctl_demand:read() end, #{}) end,
    #{
      clients => Connected -- Unpredictable,
      demand => mqctl_errors:if_known(demand, Demand, #{})
     }.


%% The monitors return `unknown` or 'NaN' before their first measurement.
resource(Kind, Bytes, Limit) ->
    Figures = maps:filter(fun(_Key, Value) -> is_integer(Value) end,
                          #{bytes => Bytes, limit => Limit}),
    Figures#{
      hasAlarm => lists:keymember({resource_limit, Kind, node()}, 1, rabbit_alarm:get_alarms())
     }.
