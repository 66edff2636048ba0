%% The broker's end of a call: JSON in, one line out.
-module(mqctl_request).

-export([answer_each/4, encode/1]).

%% `input` is gzipped JSON. A request with `only_if_running` must come last, because answers are
%% identified by their position.
-type request() :: #{
                     function := atom(),
                     kind := read | repeatable_change | unrepeatable_change,
                     seconds := number(),
                     only_if_running := boolean(),
                     input := binary()
                    }.


%% Prints one line for each request, in order. `Call` comes from `mqctl_interpreter`.
-spec answer_each(fun((atom(), [term()]) -> term()), string(), pos_integer(), [request()]) -> ok.
answer_each(Call, Pod, Lifeline, Requests) ->
    [ answer(Call, Function, Pod, limits(Request, Lifeline), Input)
      || #{function := Function, input := Input} = Request <- Requests, applies(Request) ],
    ok.


applies(#{only_if_running := true}) -> rabbit:is_running();
applies(_Request) -> true.


limits(#{function := Function, kind := Kind, seconds := Seconds}, Lifeline) ->
    Limits = #{seconds => Seconds, bytes => mqctl_limits:memory_limit(), lifeline => Lifeline},
    case Kind of
        read -> Limits#{kind => read};
        repeatable_change -> Limits#{kind => change, lock => Function};
        unrepeatable_change -> Limits#{kind => change}
    end.


%% Prints `mqctl-result BASE64` or `mqctl-failure BASE64`. Both are ASCII, because the programs that
%% relay the line disagree on how to encode anything else. A function that does its own JSON
%% encoding returns `{json, Binary}`.
answer(Call, Function, Pod, Limits, CompressedInput) ->
    Work = fun() ->
                   %% RabbitMQ prints output while it boots, and that must keep working if the
                   %% caller goes away.
                   group_leader(whereis(user), self()),
                   Input = rabbit_json:decode(zlib:gunzip(CompressedInput)),
                   Answer = mqctl_errors:with_unavailable(Call(Function, [Input])),
                   base64:encode(encode(with_pod_names(Answer, Pod)))
           end,
    Line =
        case mqctl_limits:run(Work, Limits) of
            {ok, Result} -> ["mqctl-result ", Result];
            {failed, Message} -> ["mqctl-failure ", base64:encode(Message)]
        end,
    io:put_chars(iolist_to_binary([Line, "\n"])).


%% mqctl derives a broker's pod from its node name. If that is `rabbit@localhost` or contains an IP
%% address, the pod is inserted, as in `rabbit@POD.localhost`. Only atoms are rewritten, so names
%% chosen by clients (which are binaries) are safe.
with_pod_names(Result, Pod) ->
    [_, Host] = string:split(atom_to_list(node()), "@"),
    case hd(string:split(Host, ".")) of
        Pod ->
            Result;
        _ ->
            Hosts = lists:zip(nodes(), erpc:multicall(nodes(), inet, gethostname, [], 3000)),
            Pods = [{node(), Pod} | [ {Peer, Name} || {Peer, {ok, {ok, Name}}} <- Hosts ]],
            rename(Result,
                   maps:from_list([ {Broker, with_pod(Broker, Name)} || {Broker, Name} <- Pods ]))
    end.


with_pod(Broker, Pod) ->
    iolist_to_binary(string:replace(atom_to_list(Broker), "@", ["@", Pod, "."])).


rename(Map, Names) when is_map(Map) ->
    maps:map(fun(Key, Value) -> rename_field(Key, Value, Names) end, Map);
rename(List, Names) when is_list(List) -> [ rename(Element, Names) || Element <- List ];
rename(Term, Names) -> maps:get(Term, Names, Term).


%% An alarm is a printed term that ends with the broker name.
rename_field(alarms, [_ | _] = Alarms, Names) ->
    Replace = fun(Broker, Name, Alarm) ->
                      re:replace(Alarm,
                                 ["\\Q", atom_to_list(Broker), "\\E(?='?})"],
                                 Name,
                                 [{return, binary}])
              end,
    [ maps:fold(Replace, Alarm, Names) || Alarm <- Alarms ];
rename_field(_Key, Value, Names) ->
    rename(Value, Names).


-spec encode(term()) -> binary().
encode({json, Json}) ->
    Json;
encode(Result) when is_map(Result) ->
    Fields = [ [rabbit_json:encode(rabbit_data_coercion:to_binary(Key)), ":", encode_field(Value)]
               || {Key, Value} <- maps:to_list(Result) ],
    iolist_to_binary(["{", lists:join(",", Fields), "}"]);
encode(Result) ->
    iolist_to_binary(rabbit_json:encode(Result)).


%% The encoder's intermediate lists take several times the memory of its input, so it gets a few
%% entries at a time.
encode_field([#{} | _] = Entries) -> ["[", encode_entries(Entries), "]"];
encode_field(Value) -> rabbit_json:encode(Value).


encode_entries(Entries) ->
    Batch = lists:sublist(Entries, 200),
    Array = iolist_to_binary(rabbit_json:encode(Batch)),
    WithoutBrackets = binary:part(Array, 1, byte_size(Array) - 2),
    case lists:nthtail(length(Batch), Entries) of
        [] -> [WithoutBrackets];
        Rest -> [WithoutBrackets, "," | encode_entries(Rest)]
    end.
