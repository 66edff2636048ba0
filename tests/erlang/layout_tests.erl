%% Tests `private/` and `repair_file.erl` with known and unknown records, tables and files.
-module(layout_tests).

-include_lib("eunit/include/eunit.hrl").

-define(assertUnknown(Expression), ?assertError({mqctl_unknown_layout, _}, Expression)).

-define(ID, <<7:128>>).


%% Loads the modules, followed by functions that replace those of the last one.
load(Modules, Stubs) ->
    Sources = [ Text
                || Module <- [mqctl_errors, mqctl_columns | Modules],
                   Path <- filelib:wildcard(
                             lists:concat(["src/rabbitmq/erlang/**/", Module, ".erl"])),
                   {ok, Text} <- [file:read_file(Path)] ],
    erase(),
    mqctl_interpreter:load(iolist_to_binary([Sources, Stubs])).


%% Returns a directory with only these files.
directory(Files) ->
    Dir = filename:absname("target/erlang/layout"),
    file:del_dir_r(Dir),
    ok = file:make_dir(Dir),
    [ begin
          Path = filename:join(Dir, Name),
          ok = filelib:ensure_dir(Path),
          ok = file:write_file(Path, Bytes)
      end || {Name, Bytes} <- Files ],
    Dir.


private_state_is_only_read_behind_its_door_test_() ->
    {timeout, 60, ?_assertEqual([], mqctl_xref:private_reads())}.


%% Loads a module that declares the record of a classic queue.
declare_queue(Fields, Options) ->
    Source = ["-module(rabbit_amqqueue_process). -record(q, {", lists:join(",", Fields), "})."],
    Dir = directory([{"rabbit_amqqueue_process.erl", Source}]),
    Name = filename:join(Dir, "rabbit_amqqueue_process"),
    {ok, Module} = compile:file(Name, [{outdir, Dir} | Options]),
    code:purge(Module),
    {module, _} = code:load_abs(Name).


timer_position(Size) ->
    Call = load([mqctl_records], ""),
    Call('mqctl_records:declared_positions', [node(), q, Size, [ttl_timer_ref, idle_since]]).


a_declaration_wins_over_a_known_size_test() ->
    Others = [ "f" ++ integer_to_list(Number) || Number <- lists:seq(1, 24) ],
    declare_queue(["ttl_timer_ref = none :: atom()" | Others], [debug_info]),
    ?assertEqual([2, absent], timer_position(26)),
    ?assertEqual([16, 12], timer_position(27)),
    ?assertUnknown(timer_position(28)).


without_a_declaration_only_known_sizes_are_read_test() ->
    declare_queue(["ttl_timer_ref"], []),
    ?assertEqual([15, absent], timer_position(26)),
    ?assertEqual([16, 12], timer_position(27)),
    ?assertUnknown(timer_position(2)).


a_list_with_another_kind_of_record_is_not_shortened_test() ->
    Call = load([mqctl_records], ""),
    Listener = {listener, node, amqp, host, address, 5672, []},
    Read = fun(Records) -> Call('mqctl_records:fields', [listener, [port, protocol], Records]) end,
    ?assertEqual([{5672, amqp}], Read([Listener])),
    ?assertUnknown(Read([Listener, erlang:append_element(Listener, new)])),
    ?assertUnknown(Read([#{port => 5672}])).


a_timer_of_the_wrong_type_is_not_taken_for_no_expiry_test() ->
    Call = load([mqctl_expiry], "state_fields(_, Fields, _) -> Fields.\n"),
    Expiry = fun(Fields) -> Call('mqctl_expiry:first_expiry', [classic, Fields]) end,
    ?assertEqual(1800000000000, Expiry([compound, 1800000000000000])),
    ?assertEqual(null, Expiry([undefined, undefined])),
    [ ?assertUnknown(Expiry(Fields))
      || Fields <- [[60000, compound],
                    [undefined, compound],
                    [compound, 5],
                    [absent, absent]] ].


an_unknown_expiry_is_due_only_in_a_classic_delay_queue_test() ->
    Stubs = "-module(mqctl_expiry).\n"
            "first_message(_) -> mqctl_errors:unknown_layout(\"it\", []).\n",
    Call = load([mqctl_queue_facts], Stubs),
    Delay = #{type => classic, consumers => 0, route => <<"id">>, countedAt => 5},
    Expiry = fun(Change) ->
                     Call('mqctl_queue_facts:first_expiry', [queue, maps:merge(Delay, Change)])
             end,

    ?assertEqual(5, Expiry(#{})),
    ?assertEqual([null, null, null],
                 lists:map(Expiry, [#{type => quorum}, #{consumers => 1}, #{route => null}])),
    ?assertMatch(#{unavailable := #{expiry := _}}, Call('mqctl_errors:with_unavailable', [#{}])).


an_unknown_layout_is_never_tolerated_test() ->
    Call = load([], ""),
    Read = fun() -> Call('mqctl_errors:unknown_layout', ["it", []]) end,
    ?assertUnknown(Call('mqctl_errors:or_else', [Read, []])).


a_table_of_another_name_or_shape_is_not_empty_test() ->
    Stubs = "ask(_, rabbit, is_running, _) -> true; ask(_, M, F, A) -> apply(M, F, A).\n",
    Query = [queue_coarse_metrics, #{unacked => '$1'}, [], '$1'],
    Select = fun() -> (load([mqctl_metrics], Stubs))('mqctl_metrics:select', Query) end,
    ?assertUnknown(Select()),

    Table = ets:new(queue_coarse_metrics, [named_table]),
    ?assertEqual([], Select()),
    ets:insert(Table, {orders, 1, 2, 3, 0}),
    ?assertEqual([2], Select()),
    ets:insert(Table, {orders, new, 1, 2, 3, 0}),
    ?assertUnknown(Select()),
    ets:delete(Table).


%% Checks a store whose index has one message, in the file with number 0.
check_store(Files, Offset, Size) ->
    Call = load([mqctl_files, mqctl_records, mqctl_message_store], "extension() -> \".rdq\".\n"),
    Index = ets:new(index, [{keypos, 2}]),
    ets:insert(Index, {msg_location, ?ID, 1, 0, Offset, Size}),
    Findings = Call('mqctl_message_store:damaged', [directory(Files), Index, ets:new(cache, [])]),
    [ {filename:basename(File), Fault} || {File, Fault} <- Findings ].


old_message_files_test_() ->
    Intact = <<20:64, ?ID/binary, "body", 255>>,
    Check = fun(Files) -> check_store(Files, 0, 29) end,
    [?_assertEqual([], Check([{"0.rdq", Intact}])),
     ?_assertEqual([{"0.rdq", damaged}], Check([{"0.rdq", <<0:232>>}])),
     ?_assertEqual([{"0.rdq", damaged}], Check([{"1.rdq", Intact}])),
     ?_test(?assertUnknown(Check([{"0.new", Intact}]))),
     ?_test(?assertUnknown(Check([{"1.rdq", Intact}, {"segments/0", Intact}])))].


new_message_files_test_() ->
    Header = fun(Version) -> <<"RSQS", Version, 0:472>> end,
    Message = <<3, 25:32, ?ID/binary, "body">>,
    Check = fun(Bytes) -> check_store([{"0.sqs", Bytes}], 64, 25) end,
    Damaged = [{"0.sqs", damaged}],
    [?_assertEqual([], Check([Header(2), Message])),
     ?_assertEqual(Damaged, Check([Header(2), binary:part(Message, 0, 24)])),
     ?_assertEqual(Damaged, Check(<<0:712>>)),
     ?_test(?assertUnknown(Check([Header(3), <<4, 0:192>>])))].


stream_files_test() ->
    Call = load([mqctl_files, mqctl_stream_files], ""),
    Check = fun(Files) ->
                    Findings = Call('mqctl_stream_files:damaged', [directory(Files)]),
                    [ filename:basename(File) || {File, damaged} <- Findings ]
            end,
    Index = {"0.index", <<"OSII", 1:32, 0>>},
    Segment = fun(Bytes) -> [{"0.segment", Bytes}, Index] end,

    ?assertEqual([], Check([])),
    ?assertEqual([], Check(Segment(<<"OSIL", 1:32, 16#50>>))),
    ?assertEqual(["0.segment"], Check(Segment(<<0:800>>))),
    ?assertEqual(["0.segment"], Check(Segment(<<"garbled bytes">>))),
    ?assertUnknown(Check(Segment(<<"OSIL", 2:32, 16#50>>))),
    ?assertUnknown(Check(Segment(<<"OSIL", 1:32, 16#51>>))),
    ?assertUnknown(Check([{"0.segment", <<"NEW LOG 1">>}, {"0.index", <<"NEW INDEX">>}])),
    ?assertUnknown(Check([{"0.log", <<"OSIL", 1:32, 16#50>>}, Index])).


a_file_repair_needs_a_known_format_test() ->
    Logs = fun(Own, Other) ->
                   Files = [{"quorum/a/1.wal", Own}, {"coordination/a/1.wal", Other}],
                   repair_file:is_known("queue-log", directory(Files))
           end,
    ?assert(Logs(<<"RAWA", 1, "damaged">>, <<>>)),
    ?assert(Logs(<<0:80>>, <<>>)),
    ?assert(Logs(<<"garbled">>, <<"RAWA", 1>>)),
    ?assert(Logs(<<1, 143, 3, 4, 5>>, <<1, 143, 3, 4, 5>>)),
    ?assert(Logs(<<1, 143, 3, 4, 5>>, <<0:80>>)),
    ?assert(Logs(<<1, 143, 3, 4, 5>>, <<"RAWA", 0:80>>)),
    ?assertNot(Logs(<<"RAWA", 2>>, <<"RAWA", 1>>)),
    ?assertNot(Logs(<<"RLOG", 1>>, <<"RLOG", 1>>)),

    Segment = fun(Bytes) ->
                      repair_file:is_known("segment", directory([{"quorum/a/Q/1.segment", Bytes}]))
              end,
    ?assert(Segment(<<"RASG", 2:16>>)),
    ?assertNot(Segment(<<"RASG", 3:16>>)),
    ?assertNot(Segment(<<"RSEG", 1:16>>)),

    Names = fun(Configs) ->
                    Files = [{"quorum/a/names.dets", <<0:80>>} | Configs],
                    repair_file:is_known("hints", directory(Files))
            end,
    ?assert(Names([{"quorum/a/Q/config", "#{id => {q, a}, uid => <<\"Q\">>}."}])),
    ?assert(Names([{"quorum/a/Q/config", <<0:80>>}])),
    ?assertNot(Names([{"quorum/a/Q/config", <<0:80>>}, {"quorum/a/R/config", "{new, r}."}])),
    ?assertNot(Names([{"quorum/a/Q/settings", "#{id => {q, a}, uid => <<\"Q\">>}."}])).
