%% Keeps MQTT retained messages through the move to Khepri. Before 4.3.8, RabbitMQ ends that move by
%% deleting everything in its data directory that it doesn't know, apart from the message stores.
%% Source: rabbitmq-server, `rabbit_khepri:khepri_db_migration_post_enable`; seen with 4.2.5.
-module(mqctl_retained).

-export([keep/1]).


%% Before the move, sets the files aside on every broker. After it, puts them back.
-spec keep(map()) -> ok.
keep(_Input) ->
    Brokers = mqctl_versions:running_members(),
    case has_moved() of
        true ->
            [ put_back(Broker) || Broker <- Brokers ];
        false ->
            %% mqctl may be gone by the time the move ends, and a restart would start an empty file.
            lists:append([ set_aside(Broker) || Broker <- Brokers ]) =/= [] andalso
            spawn(fun() -> mqctl_errors:attempt(fun() -> put_back_later(Brokers, 7200) end) end)
    end,
    ok.


%% A link also gets what the plugin writes until the original is deleted.
set_aside(Broker) ->
    {Dir, Aside} = dirs(Broker),
    Names = mqctl_data_dir:retained_files(Broker, Dir),
    [ begin
          {Original, Kept} = {filename:join(Dir, Name), filename:join(Aside, Name)},
          ok = ask(Broker, filelib, ensure_dir, [Kept]),
          ask(Broker, file, delete, [Kept]),
          ask(Broker, file, make_link, [Original, Kept]) =:= ok orelse
          ({ok, _} = ask(Broker, file, copy, [Original, Kept]))
      end || Name <- Names ].


%% The plugin works from memory, and rewrites the whole file after each change. So if the original
%% exists, it's the newer one.
put_back(Broker) ->
    {Dir, Aside} = dirs(Broker),
    Existing = mqctl_data_dir:retained_files(Broker, Dir),
    Names = mqctl_data_dir:retained_files(Broker, Aside),
    [ case lists:member(Name, Existing) of
          true -> ask(Broker, file, delete, [Kept]);
          false -> require_gone(ask(Broker, file, rename, [Kept, filename:join(Dir, Name)]))
      end || Name <- Names, Kept <- [filename:join(Aside, Name)] ],
    ask(Broker, file, del_dir, [Aside]).


%% The process that waits for the move may have been faster.
require_gone(Result) when Result =:= ok; Result =:= {error, enoent} -> ok;
require_gone({error, Reason}) ->
    mqctl_errors:fail("could not put the MQTT retained messages back: ~w", [Reason]).


put_back_later(_Brokers, 0) ->
    ok;
put_back_later(Brokers, Attempts) ->
    timer:sleep(500),
    case has_moved() of
        true -> [ mqctl_errors:tolerate(fun() -> put_back(Broker) end) || Broker <- Brokers ];
        false -> put_back_later(Brokers, Attempts - 1)
    end.


%% The files are deleted after the flag is enabled, but before its controller is done.
has_moved() ->
    mqctl_versions:uses_khepri() =:= true andalso mqctl_khepri_migration:is_idle().


dirs(Broker) ->
    Dir = mqctl_versions:data_dir(Broker),
    {Dir, filename:join(mqctl_data_dir:stores(Dir), "mqctl-retained")}.


ask(Broker, Module, Function, Arguments) ->
    erpc:call(Broker, Module, Function, Arguments, 60000).
