%% Tests the logic that needs no broker. Each call goes through the interpreter, as it does in a
%% broker.
-module(mqctl_tests).

-include_lib("eunit/include/eunit.hrl").


sources() ->
    Paths = filelib:wildcard("src/rabbitmq/erlang/**/mqctl_*.erl"),
    [ Text || Path <- Paths, {ok, Text} <- [file:read_file(Path)] ].


%% Loading the sources for every call would exceed EUnit's time limit on a busy machine.
interpreter() ->
    case persistent_term:get(?MODULE, none) of
        none ->
            Call = mqctl_interpreter:load(iolist_to_binary(sources())),
            persistent_term:put(?MODULE, Call),
            Call;
        Call ->
            Call
    end.


call(Function, Arguments) ->
    Call = interpreter(),
    Call(Function, Arguments).


modules_use_nothing_that_the_interpreter_lacks_test() ->
    ?assertNotEqual([], sources()),
    Unsupported = "^[^%\n]*([?][A-Z]|-record|-include|fun (mqctl_\\w+:)?\\w+/[0-9])",
    [ ?assertEqual(nomatch, re:run(Text, Unsupported, [multiline, {capture, first, list}]))
      || Text <- sources() ].


a_local_call_stays_in_its_module_test() ->
    Call = mqctl_interpreter:load(
             <<"-module(mqctl_a). run() -> {name(), mqctl_b:run()}. name() -> a.\n"
               "-module(mqctl_b). run() -> (fun() -> name() end)(). name() -> b.\n">>),
    ?assertEqual({a, b}, Call('mqctl_a:run', [])).


a_message_that_arrives_during_a_count_has_its_expiry_test() ->
    %% These replace the functions that ask the broker. The queue is empty at first, and then has
    %% one message.
    Stubs = ["messages(_, _) -> #{messages => 1}.\n",
             "-module(mqctl_queue_facts).\n",
             "describe(_, _, _) -> #{type => classic, members => [node()]}.\n",
             "first_expiry(_, _) -> 5000.\n",
             "-module(mqctl_queues).\n",
             "counts(_) -> #{ready => 0, unacked => 0, delayed => 0, consumers => 0}.\n"],
    Call = with_stubs([mqctl_errors, mqctl_backup], Stubs),

    ?assertMatch(#{messages := 1, firstExpiry := 5000},
                 Call('mqctl_backup:count_queue', [queue, #{}])).


an_origin_counts_only_with_its_dead_letter_exchange_test() ->
    Claimed = [<<"orders">>, <<"orders">>, <<"payments">>, none],
    Exchanges = [<<"dlx">>, <<>>, <<"dlx">>, <<"dlx">>],
    ?assertEqual([<<"orders">>, {forged, <<"orders">>}, {forged, <<"payments">>}, none],
                 call('mqctl_origins:check', [Claimed, Exchanges, #{<<"orders">> => <<"dlx">>}])).


topic_patterns_match_as_in_an_exchange_test() ->
    Matches = fun(Pattern) -> call('mqctl_dead_letters:matches_topic', [Pattern, <<"a.b.c">>]) end,
    Matching = [<<"#">>, <<"a.#">>, <<"*.b.*">>, <<"#.a.b.#.c.#">>],
    ?assertEqual(Matching,
                 lists:filter(Matches,
                              Matching ++ [<<>>, <<"*">>, <<"a.*">>, <<"#.b">>, <<"a.b.c.*">>])).


names_of_any_bytes_come_back_unchanged_test() ->
    Names = [<<"orders">>,
             <<"Grüße"/utf8>>,
             <<"caf", 233>>,
             <<255, 0, 128>>,
             <<16#10FEE9/utf8>>,
             <<233>>],
    Texts = [ call('mqctl_text:from_bytes', [Name]) || Name <- Names ],
    ?assertEqual(Texts, [ unicode:characters_to_binary(Text) || Text <- Texts ]),
    ?assertEqual(Names, [ call('mqctl_text:to_bytes', [Text]) || Text <- Texts ]),
    ?assertEqual(lists:sublist(Names, 2), lists:sublist(Texts, 2)).


a_zero_byte_reaches_no_command_line_test() ->
    Text = call('mqctl_text:from_bytes', [<<"orders", 0>>]),
    ?assertEqual(nomatch, binary:match(Text, <<0>>)),
    ?assertEqual(<<"orders", 0>>, call('mqctl_text:to_bytes', [Text])).


deep_headers_are_cut_test() ->
    Nest = fun(_, Inner) -> [{<<"h">>, table, Inner}] end,
    {Headers, _} = call('mqctl_message:field_to_json',
                        [table, lists:foldl(Nest, [], lists:seq(1, 200)), 2, 1000]),
    ?assertEqual(#{<<"h">> => #{<<"h">> => <<"...">>}}, Headers).


large_headers_are_truncated_and_hide_no_small_ones_test() ->
    Small = {<<"tenant">>, longstr, <<"shop">>},
    Large = [{longstr, binary:copy(<<255, 1>>, 60000)},
             {array, lists:duplicate(100000, {void, undefined})}],
    [ begin
          Json = call('mqctl_message:headers_to_json', [[{<<"a">>, Type, Value}, Small], 1000]),
          ?assertMatch(#{<<"a">> := _, <<"tenant">> := <<"shop">>}, Json),
          ?assert(erlang:external_size(Json) < 4000)
      end || {Type, Value} <- Large ].


long_text_is_truncated_and_stays_distinct_test() ->
    Long = binary:copy(<<"é"/utf8>>, 60000),
    [One, Other] = [ call('mqctl_text:from_bytes', [<<"a", Long/binary, Last>>]) || Last <- "12" ],
    ?assertMatch({match, _}, re:run(One, <<"^aé{511}[.]{3} \\(120002 bytes, "/utf8>>, [unicode])),
    ?assertNotEqual(One, Other).


an_exception_tells_no_values_test() ->
    Stack = [{erl_eval, expr, 3, []}, {rabbit_users, add, [<<"secret">>], []}],
    Reason = {badmatch, {error, {no_such_user, <<"secret">>}}},
    ?assertEqual(<<"no_such_user in rabbit_users:add">>,
                 call('mqctl_errors:describe', [error, Reason, Stack])),
    ?assertEqual(<<"unknown reason">>, call('mqctl_errors:describe', [exit, <<"secret">>, []])).


an_exception_tells_its_whole_cause_test() ->
    Cause = fun(Reason) -> call('mqctl_errors:cause', [Reason]) end,
    Refusal = {error, {failed_to_remove_node, rabbit@b, {no_exists, states}}},
    ?assertEqual(<<"failed_to_remove_node (rabbit@b, no_exists, states)">>,
                 Cause({'EXIT', {exception, Refusal, [{rabbit_mnesia, e, 1, []}]}})),
    ?assertEqual(<<"waiting (users, queues)">>, Cause({waiting, [users, queues]})),
    ?assertEqual(<<"refused">>, Cause({refused, "secret", [set, <<"secret">>], [a | b], 1234})).


a_failure_tells_its_sentence_test() ->
    Failure = (catch call('mqctl_errors:fail', ["~b queues", [2]])),
    ?assertEqual(<<"2 queues">>, call('mqctl_errors:describe', [throw, Failure, []])).


retries_until_the_attempt_succeeds_test() ->
    SecondSucceeds = fun() -> put(attempted, ok) end,
    ?assertEqual(ok, call('mqctl_errors:retry', [SecondSucceeds, 1])),
    ?assertError({badmatch, late}, call('mqctl_errors:retry', [fun() -> late end, 1])).


a_queue_is_impaired_without_its_leader_or_a_member_test() ->
    IsImpaired =
        fun(Size, Roles, Brokers) -> call('mqctl_queues:is_impaired', [{Size, Roles}, Brokers]) end,
    ?assertNot(IsImpaired(3, [{a, leader}, {b, follower}, {c, follower}], 3)),
    ?assertNot(IsImpaired(3, [{a, leader}], 1)),
    ?assert(IsImpaired(3, [{a, leader}], 3)),
    ?assert(IsImpaired(1, [{a, follower}], 1)),
    ?assert(IsImpaired(2, [{a, leader}, {b, down}], 2)),
    ?assert(IsImpaired(2, [{a, leader}, {b, joining}], 2)).


finds_the_first_refused_entry_test() ->
    Import = fun(Entries) -> hd([ {error, Entry} || Entry <- Entries, Entry < 0 ] ++ [ok]) end,
    ?assertEqual({3, -4}, call('mqctl_definitions:first_refused', [Import, [1, 2, 3, -4, -5], 0])),
    ?assertEqual(none, call('mqctl_definitions:first_refused', [Import, [1, 2], 0])).


reads_the_keys_of_advanced_config_test() ->
    Parsed = call('mqctl_settings:parse_advanced', [<<"[{rabbit, [{a, 1}, {b, [{c, 2}]}]}].">>]),
    ?assertEqual([{[rabbit, a], 1}, {[rabbit, b], [{c, 2}]}], Parsed),
    ?assertEqual([], call('mqctl_settings:parse_advanced', [<<"[{">>])),
    ?assertEqual({ok, 2}, call('mqctl_settings:lookup', [[b, c], [{b, [{c, 2}]}]])),
    ?assertEqual(undefined, call('mqctl_settings:lookup', [[b, c], [{b, 1}]])).


effective_settings_reveal_no_text_test() ->
    Secrets = [{a, "canary"},
               {b, <<"canary">>},
               {c, {user, "canary"}},
               {d, #{<<"canary">> => 1}},
               {e, [$c, "anary"]},
               {password, 1234}],
    Settings = call('mqctl_effective:settings', [Secrets, <<"salt">>]),
    ?assertEqual([ [digest] || _ <- Secrets ], lists:map(fun maps:keys/1, maps:values(Settings))),
    ?assertNotEqual(Settings, call('mqctl_effective:settings', [Secrets, <<"pepper">>])).


effective_settings_differ_only_in_meaning_test() ->
    Read = fun(Key, Value) -> call('mqctl_effective:settings', [[{Key, Value}], <<"salt">>]) end,
    ?assertEqual(Read(tls, [{keyfile, "/a"}, {versions, [a, b]}]),
                 Read(tls, [{versions, [b, a]}, {keyfile, "/b"}])),
    ?assertEqual(Read(default_queue_type, <<"quorum">>),
                 Read(default_queue_type, rabbit_quorum_queue)),
    ?assertEqual(#{}, Read(advertised_host, undefined)),
    ?assertNotEqual(Read(path_prefix, "/a"), Read(path_prefix, "/b")),
    ?assertNotEqual(Read(cacertfile, filename:absname("README.md")),
                    Read(cacertfile, filename:absname("Cargo.toml"))),
    ?assertNotEqual(Read(auth_backends, [ldap, internal]), Read(auth_backends, [internal, ldap])).


the_cache_stands_for_its_backend_test() ->
    Backends = [{ldap, internal}, rabbit_auth_backend_cache],
    ?assertEqual([ldap, http],
                 call('mqctl_credentials:password_backends', [Backends, {http, internal}])).


null_selects_every_client_test() ->
    IsSelected = fun(User, Vhost) ->
                         Filter = #{<<"user">> => User, <<"vhost">> => Vhost},
                         call('mqctl_clients:is_selected',
                              [#{user => <<"shop">>, vhost => <<"/">>}, Filter])
                 end,
    ?assert(IsSelected(null, <<"/">>)),
    ?assert(IsSelected(<<"shop">>, null)),
    ?assertNot(IsSelected(<<"shop">>, <<"other">>)).


the_ordinal_ends_the_name_of_the_pod_test() ->
    ?assertEqual(12, call('mqctl_members:ordinal', ['rabbit@mq-2-12.mq-headless.team-3.svc'])).


limited(Work, Limits) ->
    Usual =
        #{kind => read, seconds => 4, bytes => 32 bsl 20, lifeline => list_to_integer(os:getpid())},
    call('mqctl_limits:run', [Work, maps:merge(Usual, Limits)]).


%% Keeps the term alive until the process is killed.
hold(Term) ->
    receive
        release -> Term
    end.


a_read_cannot_fill_the_memory_test_() ->
    Heap = fun() -> hold(lists:seq(1, 3000000)) end,
    Binaries = fun() -> hold([ binary:copy(<<0>>, 1 bsl 20) || _ <- lists:seq(1, 40) ]) end,
    Children = fun() ->
                       hold([ spawn(fun() -> hold(binary:copy(<<0>>, 10 bsl 20)) end)
                              || _ <- lists:seq(1, 4) ])
               end,
    Failure =
        {failed, <<"stopped to protect the broker: the request needed more than 32Mi of memory">>},
    [ {timeout, 40, ?_assertEqual(Failure, limited(Work, #{seconds => 30}))}
      || Work <- [Heap, Binaries, Children] ].


a_read_cannot_outgrow_its_limit_between_two_checks_test() ->
    ?assertMatch({failed, <<"stopped to protect", _/binary>>},
                 limited(fun() -> length(lists:seq(1, 1000000)) end, #{bytes => 6 bsl 20})).


cached_files_count_as_free_memory_test() ->
    Free = fun(Files) ->
                   Root = string:trim(os:cmd("mktemp -d")) ++ "/",
                   ok = file:make_dir(Root ++ "memory"),
                   [ ok = file:write_file(Root ++ Name, Text) || {Name, Text} <- Files ],
                   Bytes = call('mqctl_limits:container_memory', [Root]),
                   ok = file:del_dir_r(Root),
                   Bytes
           end,
    V1 = [{"memory/memory.usage_in_bytes", "900\n"},
          {"memory/memory.stat", "active_file 7\ntotal_active_file 20\ntotal_inactive_file 3\n"}],
    V2 = [{"memory.current", "900\n"},
          {"memory.stat", "anon 800\nshmem 50\nactive_file 20\ninactive_file 3\n"}],
    ?assertEqual(123, Free([{"memory/memory.limit_in_bytes", "1000\n"} | V1])),
    ?assertEqual(123, Free([{"memory.max", "1000\n"} | V2])),
    ?assertEqual(unknown, Free([{"memory/memory.limit_in_bytes", "9223372036854771712\n"} | V1])),
    ?assertEqual(unknown, Free([{"memory.max", "max\n"} | V2])).


binaries_that_the_broker_had_before_do_not_count_test() ->
    Shared = binary:copy(<<0>>, 40 bsl 20),
    ?assertEqual({ok, 40 bsl 20}, limited(fun() -> timer:sleep(200), byte_size(Shared) end, #{})).


a_read_ends_at_its_time_limit_with_all_its_processes_test() ->
    Test = self(),
    Work = fun() ->
                   spawn(fun() -> Test ! {grandchild, spawn(timer, sleep, [infinity])} end),
                   hold(ok)
           end,
    ?assertMatch({failed, <<"stopped to protect the broker: the request took", _/binary>>},
                 limited(Work, #{seconds => 0.5})),
    receive
        {grandchild, Pid} -> ?assertNot(is_process_alive(Pid))
    end.


a_read_ends_with_its_lifeline_and_no_call_begins_without_one_test() ->
    Cat = open_port({spawn, "cat"}, []),
    {os_pid, Lifeline} = erlang:port_info(Cat, os_pid),
    Failure = {failed, <<"stopped because mqctl is no longer waiting for the response">>},
    ?assertEqual(Failure, limited(fun() -> hold(port_close(Cat)) end, #{lifeline => Lifeline})),
    ?assertEqual(Failure, limited(fun() -> changed end, #{lifeline => Lifeline, kind => change})).


a_change_stops_only_at_a_safe_point_test() ->
    Test = self(),
    Work = fun() ->
                   timer:sleep(1000),
                   Test ! reached_safe_point,
                   call('mqctl_limits:safe_point', [])
           end,
    ?assertMatch({failed, <<"stopped to protect", _/binary>>},
                 limited(Work, #{kind => change, seconds => 0})),
    ?assertEqual(ok, receive reached_safe_point -> ok after 0 -> killed end).


a_repeated_change_waits_for_the_first_test() ->
    Test = self(),
    Limits = #{kind => change, lock => repeated},
    spawn(fun() -> limited(fun() -> Test ! {first, self()}, hold(ok) end, Limits) end),
    First = receive {first, Pid} -> Pid end,

    erlang:send_after(500, First, release),
    ?assertEqual({ok, false}, limited(fun() -> is_process_alive(First) end, Limits)).


an_empty_routing_key_has_no_words_test() ->
    Matches = fun(Pattern) -> call('mqctl_dead_letters:matches_topic', [Pattern, <<>>]) end,
    ?assertEqual([<<>>, <<"#">>], lists:filter(Matches, [<<>>, <<"#">>, <<"*">>, <<"*.#">>])).


paths_are_mapped_to_the_volume_test() ->
    Root = list_to_binary(string:trim(os:cmd("mktemp -d"))),
    At = fun(Path) -> filename:join(Root, Path) end,
    ok = file:make_dir(At("volume")),
    ok = file:make_symlink("volume/../volume", At("relative")),
    ok = file:make_symlink(At("relative"), At("link")),
    ok = file:make_symlink("/usr", At("volume/away")),

    ?assertEqual(At("volume/flags"), mqctl_paths:on_volume(At("link/flags"), At("volume"))),
    ?assertEqual(At("link/flags"), mqctl_paths:on_volume(At("volume/flags"), At("link"))),
    ?assertEqual(<<"/usr/flags">>, mqctl_paths:on_volume(At("volume/away/flags"), At("volume"))),
    [ ok = file:delete(At(Link)) || Link <- ["volume/away", "link", "relative"] ],
    ok = file:del_dir_r(Root).


no_catch_can_hide_a_missing_function_test_() ->
    {timeout, 60, ?_assertEqual([], mqctl_xref:blanket_catches())}.


a_missing_function_is_never_tolerated_test() ->
    Attempt = fun(Read) ->
                      call('mqctl_errors:attempt',
                           [fun() -> call('mqctl_errors:or_null', [Read]) end])
              end,
    Failure = {failed, <<"this RabbitMQ version lacks the internal function `rabbit:gone/1`">>},
    ?assertEqual(Failure, Attempt(fun() -> rabbit:gone(<<"secret">>) end)),
    ?assertEqual(Failure,
                 Attempt(fun() -> erpc:call(node(), rabbit, gone, [<<"secret">>], 1000) end)),
    ?assertEqual({ok, null}, Attempt(fun() -> exit(timeout) end)).


a_missing_function_costs_one_fact_test() ->
    Facts = #{
              alarms => call('mqctl_errors:optional', [alarms, fun rabbit:alarms/0, null]),
              uptime =>
                  1
             },
    Reason = <<"this RabbitMQ version lacks the internal function `rabbit:alarms/0`">>,
    ?assertEqual(#{alarms => null, uptime => 1, unavailable => #{alarms => Reason}},
                 call('mqctl_errors:with_unavailable', [Facts])).


unused_databases_test() ->
    Volume = filename:absname(<<"target/erlang/volume">>),
    Copies = ["mnesia/mqctl-copy-of-mq-0.1/rabbit@a", "mnesia/rabbit@a-upgrade-backup",
              ".snapshot/daily/rabbit@a"],
    [ ok = filelib:ensure_dir(filename:join([Volume, Dir, "msg_stores", "file"]))
      || Dir <- ["mnesia/rabbit@a", "mnesia/rabbit@b", "rabbit@c",
                 "old/mnesia/rabbit@d" | Copies] ],

    Places = fun(Own, Mount) ->
                     Found = call('mqctl_unused:databases',
                                  [filename:join(Volume, Own), [<<"/">>, Mount]]),
                     lists:sort([ {binary:last(Path), Place}
                                  || #{path := Path, place := Place} <- Found ])
             end,
    ?assertEqual([{$b, beside}, {$c, otherLayout}, {$d, elsewhere}],
                 Places("mnesia/rabbit@a", Volume)),
    ?assertEqual([{$a, otherLayout}, {$b, otherLayout}, {$d, elsewhere}],
                 Places("rabbit@c", Volume)),
    ?assertEqual([{$b, beside}], Places("mnesia/rabbit@a", filename:join(Volume, "mnesia"))).


%% Loads some modules, followed by functions that replace those of the last one.
with_stubs(Modules, Stubs) ->
    Sources = [ element(2, file:read_file(["src/rabbitmq/erlang/", Module, ".erl"]))
                || Module <- Modules ],
    mqctl_interpreter:load(iolist_to_binary([Sources, Stubs])).


unreadable_queue_sizes_are_kept_test() ->
    Stubs = ["current_sizes() -> [{queue, 5}].\n",
             "on_sizes_file(_, read_file, _) -> get(file); "
             "on_sizes_file(_, Change, _) -> put(changes, get(changes) ++ [Change]).\n",
             "-module(mqctl_queues).\n",
             "names(_) -> [vhost, orders].\n",
             "declared_size(_) -> 3.\n"],
    Call = with_stubs([mqctl_errors, mqctl_members], Stubs),
    Changes = fun(File) ->
                      put(file, File),
                      put(changes, []),
                      ok = Call('mqctl_members:record_sizes', []),
                      [] = Call('mqctl_members:sizes_to_restore', [#{}]),
                      get(changes)
              end,

    ?assertEqual([], Changes({error, eio})),
    ?assertEqual([], Changes({'EXIT', {erpc, timeout}})),
    ?assertEqual([write_file, delete], Changes({error, enoent})),
    ?assertEqual([write_file, delete], Changes({ok, term_to_binary([{[vhost, orders], 5}])})).


streams_are_only_verified_against_a_record_test() ->
    Stubs = ["offsets_file() -> \"target/erlang/offsets\".\n",
             "id(Stream) -> Stream.\n",
             "last_offset(_) -> 7.\n",
             "-module(mqctl_members).\n",
             "lock() -> ok.\n",
             "-module(mqctl_queues).\n",
             "streams() -> [events].\n"],
    Call = with_stubs([mqctl_streams], Stubs),

    ok = file:write_file("target/erlang/offsets", term_to_binary(#{events => 7})),
    ?assert(Call('mqctl_streams:verify', [#{}])),
    ?assertNot(Call('mqctl_streams:verify', [#{}])).
