%% The broker's end of a call: JSON in, one line out.
-module(mqctl_request).

-export([answer/3]).


%% Prints `mqctl JSON`, or `mqctl-failure BASE64`. Both are ASCII, because the programs that relay the line differ in how
%% they encode other text. A function that has encoded its result already returns `{json, Binary}`.
-spec answer(fun((atom(), [term()]) -> term()), atom(), binary()) -> ok.
answer(Call, Function, CompressedInput) ->
    %% RabbitMQ prints text when it boots, and must go on if the caller has gone.
    Caller = group_leader(),
    group_leader(whereis(user), self()),

    Line =
        try
            Input = rabbit_json:decode(zlib:gunzip(CompressedInput)),
            ["mqctl ", mqctl_text:escape_json(encode(Call(Function, [Input])))]
        catch
            Class:Reason:Stack -> ["mqctl-failure ", base64:encode(mqctl_errors:describe(Class, Reason, Stack))]
        end,

    group_leader(Caller, self()),
    io:put_chars(iolist_to_binary([Line, "\n"])).


encode({json, Json}) -> Json;
encode(Result) -> iolist_to_binary(rabbit_json:encode(Result)).
