%% Finds damage in a virtual host's message store, which holds classic queue messages larger than
%% 4 KiB. After a clean shutdown the store trusts its index, and a queue then crashes every time it
%% tries to deliver a message that isn't where the index says.
%% Source: RabbitMQ, `rabbit_msg_store`, from 3.8 to 4.4.
-module(mqctl_message_store).

-export([tables/0, damaged/2]).

-type tables() :: #{{pid(), atom()} => ets:tid()}.


%% The tables of all stores, keyed by owner and name. They can't be looked up by name because they
%% aren't named tables.
-spec tables() -> tables().
tables() ->
    Tables = ets:all(),
    Names = lists:zipwith(fun ets:info/2, Tables, lists:duplicate(length(Tables), name)),
    maps:from_list(
      [ {{ets:info(Table, owner), Name}, Table}
        || {Table, Name} <- lists:zip(Tables, Names),
           Name =:= rabbit_msg_store_ets_index orelse Name =:= rabbit_msg_store_cur_file ]).


%% Checks messages that are indexed past the end of their file, plus a sample of the rest.
-spec damaged(binary(), tables()) -> [mqctl_files:finding()].
damaged(Vhost, Tables) ->
    Dir = filename:join(rabbit_vhost:msg_store_dir_path(Vhost), "msg_store_persistent"),
    Store = mqctl_errors:tolerate(
              fun() -> rabbit_vhost_msg_store:vhost_store_pid(Vhost, msg_store_persistent) end),

    case is_pid(Store) andalso tables_of(Store, Tables) of
        {Index, Cache} -> damaged(Dir, Index, Cache);
        false -> []
    end.


%% The store may have started since the tables were listed, or stopped since it was found.
tables_of(Store, Listed) ->
    Keys = [{Store, rabbit_msg_store_ets_index}, {Store, rabbit_msg_store_cur_file}],
    Tables =
        case is_map_key(hd(Keys), Listed) of
            true -> Listed;
            false -> tables()
        end,

    case mqctl_columns:lookup(Keys, Tables, none) of
        [Index, Cache] when Index =/= none, Cache =/= none -> {Index, Cache};
        _ -> is_process_alive(Store) andalso unknown("tables")
    end.


damaged(Dir, Index, Cache) ->
    case ets:select(Index, [{'_', [], ['$_']}], 1) of
        {[Row], _Continuation} when element(1, Row) =:= msg_location ->
            Size = tuple_size(Row),
            Positions = mqctl_records:positions(msg_location, Size, location_fields()),
            Files = files(Dir),

            %% The newest messages are delivered from a cache, and may not be in their file yet.
            Misplaced = [ Location
                          || {Id, _, _, _, _} = Location <- suspects(Index, Size, Positions, Files),
                             not ets:member(Cache, Id),
                             check_message(Files, Location) =/= [] ],
            confirm(Misplaced, Dir, Index, Size, Positions);
        '$end_of_table' ->
            [];
        _ ->
            unknown("index")
    end.


location_fields() ->
    [msg_id, ref_count, file, offset, total_size].


%% The store may be in the middle of relocating a message, so check twice. A repair stops the store,
%% which also makes it worth reading the record's declaration.
confirm([], _Dir, _Index, _Size, _Positions) ->
    [];
confirm(Misplaced, Dir, Index, Size, Positions) ->
    mqctl_records:declared_positions(node(), msg_location, Size, location_fields()) =:=
    Positions orelse unknown("index"),
    timer:sleep(1000),

    Files = files(Dir),
    Findings = [ {File, Fault}
                 || {Id, _, _, _, _} = Location <- Misplaced,
                    {File, Fault} <- check_message(Files, Location),
                    mqctl_records:fields(msg_location, location_fields(), ets:lookup(Index, Id)) =:=
                    [Location] ],
    lists:keymember(unknown, 2, Findings) andalso unknown("files"),
    lists:usort(Findings).


%% RabbitMQ 4.4 writes `N.sqs`, and still reads the `N.rdq` of earlier releases. A file can only be
%% called missing if nothing else in the directory could have taken its place.
files(Dir) ->
    Names = filelib:wildcard("*", Dir),
    Paths = maps:from_list([ {Number, filename:join(Dir, Name)}
                             || Name <- Names,
                                {Number, Extension} <- [string:to_integer(Name)],
                                Extension =:= ".rdq" orelse Extension =:= ".sqs" ]),
    Others = Names -- ["clean.dot", "file_summary.ets", "msg_store_index.ets"],
    #{
      dir => Dir,
      paths => Paths,
      is_known => filelib:is_dir(Dir) andalso length(Others) =:= map_size(Paths)
     }.


suspects(Index, RowSize, Positions, #{paths := Paths}) ->
    Sizes = maps:map(fun(_Number, Path) -> filelib:file_size(Path) end, Paths),
    IsBeyondEnd = {'orelse', {'not', {is_map_key, '$3', {const, Sizes}}},
                             {'>', {'+', '$4', '$5'}, {map_get, '$3', {const, Sizes}}}},

    Variables = ['$1', '$2', '$3', '$4', '$5'],
    Pattern = erlang:make_tuple(RowSize, '_', lists:zip(Positions, Variables)),
    IsStored = [{'>', '$2', 0}, {is_integer, '$3'}],
    [ Location
      || Condition <- [IsBeyondEnd, true],
         Clause <- [{Pattern, IsStored ++ [Condition], [{list_to_tuple(Variables)}]}],
         {Locations, _Continuation} <- [ets:select(Index, [Clause], 25)],
         Location <- Locations ].


check_message(#{dir := Dir, paths := Paths, is_known := IsKnown}, {Id, _, Number, Offset, Size})
  when byte_size(Id) =:= 16, is_integer(Offset), is_integer(Size) ->
    case Paths of
        #{Number := File} ->
            Reads = [mqctl_files:read(File, Offset, 24),
                     mqctl_files:read(File, Offset + Size - 1, 1)],
            [ {File, fault(File, hd(Reads))}
              || not is_message(filename:extension(File), Id, Size, Reads),
                 lists:all(fun(Read) -> mqctl_files:is_about_file(Read) end, Reads) ];
        _ when IsKnown -> [{filename:join(Dir, integer_to_list(Number) ++ extension()), damaged}];
        _ -> [{Dir, unknown}]
    end;
check_message(_Files, _OtherLocation) ->
    unknown("index").


%% Only for naming a file that is gone.
extension() ->
    case mqctl_versions:series(node()) >= {4, 4} of
        true -> ".sqs";
        false -> ".rdq"
    end.


%% Takes the first bytes of a message, and its last one.
is_message(".rdq", Id, _Size, [{ok, <<_:64, Found:16/binary>>}, {ok, <<255>>}]) -> Found =:= Id;
is_message(".sqs", Id, Size, [{ok, <<Start:21/binary, _/binary>>}, {ok, _}]) ->
    Start =:= <<3, Size:32, Id/binary>>;
is_message(_Extension, _Id, _Size, _Reads) -> false.


%% Only `.sqs` files have a header, which names their format unless it was wiped out too.
fault(File, Read) ->
    case filename:extension(File) =:= ".sqs" andalso mqctl_files:read(File, 0, 64) of
        {ok, <<"RSQS", 2, _/binary>>} -> mqctl_files:fault(Read);
        {ok, Header} when byte_size(Header) =:= 64, Header =/= <<0:512>> -> unknown;
        _ -> mqctl_files:fault(Read)
    end.


unknown(Part) ->
    mqctl_errors:unknown_layout("a message store's ~s", [Part]).
