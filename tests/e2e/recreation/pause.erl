%% Suspends this broker's next recreation once it has changed something in `Stage`. The process
%% `e2e_paused` exists from then on. After it gets `resume`, the work goes on as soon as it has been
%% told that mqctl is gone.
-module(pause).

-export([run/1]).


run(Stage) ->
    Before = [ amqqueue:get_pid(Queue) || Queue <- rabbit_amqqueue:list() ],
    HasMessages = fun(Name) ->
                          case rabbit_amqqueue:lookup(Name) of
                              {ok, Queue} -> element(2, rabbit_amqqueue:stat(Queue)) > 0;
                              _ -> false
                          end
                  end,
    HasBegun =
        fun(emptying, {resource, Vhost, queue, Name}) ->
                HasMessages({resource, Vhost, queue, <<"mqctl.holding.1.", Name/binary>>});
           (swapping, Name) ->
                case rabbit_amqqueue:lookup(Name) of
                    {ok, Queue} -> not lists:member(amqqueue:get_pid(Queue), Before);
                    _ -> true
                end;
           (filling, Name) ->
                HasMessages(Name)
        end,

    %% A swap may be over between two looks.
    Stages = [Stage] ++ [ filling || Stage =:= swapping ],
    IsDue = fun() ->
                    Text = rabbit_runtime_parameters:value_global('mqctl-recreation'),
                    {1, #{stage := Now, queues := Entries}} = binary_to_term(base64:decode(Text)),
                    lists:member(Now, Stages) andalso
                    lists:any(fun(Entry) -> HasBegun(Stage, map_get(name, Entry)) end, Entries)
            end,
    AwaitStop = fun Await(Pid) ->
                        case process_info(Pid, messages) of
                            {messages, Messages} ->
                                lists:keymember(mqctl_stop, 1, Messages) orelse
                                begin timer:sleep(50), Await(Pid) end;
                            undefined ->
                                true
                        end
                end,
    Watch = fun Look() ->
                    case {catch IsDue(), ets:lookup(global_locks, mqctl_recreation)} of
                        {true, [{_, Worker, _}]} when node(Worker) =:= node() ->
                            erlang:suspend_process(Worker),
                            register(e2e_paused, self()),
                            receive
                                resume -> AwaitStop(Worker)
                            end;
                        _ ->
                            timer:sleep(2),
                            Look()
                    end
            end,
    spawn_opt(Watch, [{priority, high}]),
    ok.
