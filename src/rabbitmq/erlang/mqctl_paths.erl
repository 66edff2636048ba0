%% Maps a broker's paths to its volume. Bitnami's image reaches the volume through a symbolic link.
-module(mqctl_paths).

-export([on_volume/2, resolve/1]).


%% Resolves the links in an absolute path. If it leads to the volume, the result starts with
%% `Mount`, which may itself be a link.
-spec on_volume(binary(), binary()) -> binary().
on_volume(Path, Mount) ->
    Parts = filename:split(resolve(Path)),
    Volume = filename:split(resolve(Mount)),
    case lists:prefix(Volume, Parts) of
        true -> filename:join([Mount | lists:nthtail(length(Volume), Parts)]);
        false -> filename:join(Parts)
    end.


-spec resolve(binary()) -> binary().
resolve(Path) ->
    lists:foldl(fun(Name, Dir) -> follow(Name, Dir) end, <<"/">>, filename:split(Path)).


follow(<<".">>, Dir) ->
    Dir;
follow(<<"..">>, Dir) ->
    filename:dirname(Dir);
follow(Name, Dir) ->
    Path = filename:join(Dir, Name),
    case file:read_link_all(Path) of
        {ok, Target} -> resolve(filename:join(Dir, Target));
        {error, _} -> Path
    end.
