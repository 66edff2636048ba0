%% Where RabbitMQ keeps virtual hosts and classic queues in its data directory. `unpack.sh` relies
%% on the same names.
%% Source: RabbitMQ, `rabbit_vhost` and `rabbit_queue_index`, from 3.8 to 4.4.
-module(mqctl_data_dir).

-export([stores/1, vhost_marker/1, vhost_name/1, classic_dir/1, retained_files/2]).


%% Every database has this directory.
-spec stores(file:filename_all()) -> file:filename_all().
stores(DataDir) ->
    filename:join(DataDir, "msg_stores").


%% The first file that a starting virtual host writes in its directory.
-spec vhost_marker(file:filename_all()) -> file:filename_all().
vhost_marker(VhostDir) ->
    filename:join(VhostDir, ".vhost").


%% The name of a running virtual host's directory.
-spec vhost_name(binary()) -> binary().
vhost_name(Vhost) ->
    Dir = rabbit_vhost:msg_store_dir_path(Vhost),
    Expected = filename:join(stores(mqctl_versions:data_dir()), "vhosts"),
    IsKnown = filename:dirname(Dir) =:= Expected andalso filelib:is_file(vhost_marker(Dir)),

    IsKnown orelse not rabbit_vhost_sup_sup:is_vhost_alive(Vhost) orelse
    mqctl_errors:unknown_layout("a virtual host's directory", []),
    list_to_binary(filename:basename(Dir)).


-spec classic_dir(tuple()) -> file:filename().
classic_dir(Queue) ->
    {resource, Vhost, queue, Name} = Resource = amqqueue:get_name(Queue),
    VhostDir = rabbit_vhost:msg_store_dir_path(Vhost),
    ByHash = fun() ->
                     <<Hash:128>> = erlang:md5([<<"queue">>, Vhost, Name]),
                     filename:join([VhostDir, "queues", integer_to_list(Hash, 36)])
             end,
    Ask = fun() -> rabbit_classic_queue_index_v2:queue_dir(VhostDir, Resource) end,
    unicode:characters_to_list(mqctl_versions:since({3, 10}, node(), Ask, ByHash)).


%% The MQTT plugin keeps each virtual host's retained messages in a file in the data directory.
-spec retained_files(node(), file:filename()) -> [file:filename()].
retained_files(Broker, Dir) ->
    erpc:call(Broker, filelib, wildcard, ["mqtt_retained_*", Dir], 5000).
