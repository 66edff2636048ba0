%% The ID of a broker's data: a small file that is copied, restored and lost along with the
%% messages. If the ID is missing or has changed since the previous backup, the data was lost in
%% between.
-module(mqctl_data_id).

-export([read/0, write/1]).


%% The ID is empty if no backup has written one.
-spec read() -> binary().
read() ->
    case filelib:file_size(path()) of
        Size when Size =:= 0; Size > 100 ->
            <<>>;
        _ ->
            {ok, Id} = file:read_file(path()),
            mqctl_text:from_bytes(Id)
    end.


-spec write(map()) -> ok.
write(#{<<"id">> := Id}) ->
    ok = filelib:ensure_dir(path()),
    case file:write_file(path(), Id, [sync]) of
        ok -> ok;
        {error, Reason} ->
            mqctl_errors:fail("cannot write to the volume: ~ts", [file:format_error(Reason)])
    end.


%% The Khepri migration deletes unknown files at the top of the data directory, but leaves the
%% message stores alone. With Khepri, so does `rabbitmqctl reset`, but a reset changes the cluster
%% ID and therefore the file name.
path() ->
    Cluster = erlang:phash2(rabbit_runtime_parameters:value_global(internal_cluster_id)),
    filename:join(mqctl_data_dir:stores(mqctl_versions:data_dir()),
                  "mqctl-data-id-" ++ integer_to_list(Cluster)).
