%% Reads Mnesia's own log to find out when a broker saw each peer come and go. Runs in a separate
%% VM, because the broker may be down.
-module(mqctl_mnesia_log).

-export([print/1]).


%% Prints lines such as `down rabbit@q-1 1767225600`, with the time in Unix seconds.
-spec print(file:filename()) -> ok.
print(Dir) ->
    [ print_file(Name, Path)
      || Name <- ["DECISION_TAB.LOG", "LATEST.LOG"],
         Path <- [filename:join(Dir, Name)],
         filelib:is_file(Path) ],
    ok.


print_file(Name, Path) ->
    case disk_log:open([{name, Name}, {file, Path}, {mode, read_only}]) of
        {ok, Log} -> print_chunks(Log, start);
        Error -> io:format("unread ~s ~0p~n", [Name, Error])
    end.


%% A chunk has a third element if the log has damaged bytes.
print_chunks(Log, From) ->
    case disk_log:chunk(Log, From) of
        Chunk when is_list(element(2, Chunk)) ->
            [ print_entry(Entry) || Entry <- element(2, Chunk) ],
            print_chunks(Log, element(1, Chunk));
        _End ->
            ok
    end.


print_entry({mnesia_down, Peer, Day, Time}) -> print_event(down, Peer, {Day, Time});
print_entry({mnesia_up, Peer, Day, Time}) -> print_event(up, Peer, {Day, Time});
print_entry({decision_list, Entries}) -> [ print_entry(Entry) || Entry <- Entries ];
print_entry(_Other) -> ok.


print_event(Event, Peer, LocalTime) ->
    Epoch = calendar:datetime_to_gregorian_seconds({{1970, 1, 1}, {0, 0, 0}}),
    Seconds = calendar:datetime_to_gregorian_seconds(erlang:localtime_to_universaltime(LocalTime)) -
        Epoch,
    io:format("~s ~s ~b~n", [Event, Peer, Seconds]).
