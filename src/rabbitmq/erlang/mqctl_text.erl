%% Carries text from clients through JSON. Clients choose the names of queues and much else, with any bytes and any length.
-module(mqctl_text).

-export([from_bytes/1, from_bytes/2, all_from_bytes/1, resource_names/1, to_bytes/1]).


%% AMQP 0-9-1 allows 255 bytes for a name, so all such names arrive whole.
-spec from_bytes(binary()) -> binary().
from_bytes(Bytes) ->
    from_bytes(Bytes, 1024).


%% Returns UTF-8. Longer text is truncated, and ends with its length and a checksum, so that different names stay different.
-spec from_bytes(binary(), non_neg_integer()) -> binary().
from_bytes(Bytes, MaxBytes) when byte_size(Bytes) =< MaxBytes ->
    as_utf8(Bytes);
from_bytes(Bytes, MaxBytes) ->
    Start = binary:part(Bytes, 0, MaxBytes),
    WholeCharacters =
        case unicode:characters_to_binary(Start) of
            {incomplete, Complete, _Rest} -> Complete;
            _ -> Start
        end,
    Mark = io_lib:format("... (~b bytes, CRC ~8.16.0b)", [byte_size(Bytes), erlang:crc32(Bytes)]),
    iolist_to_binary([as_utf8(WholeCharacters), Mark]).


%% In a name that is not UTF-8, each byte beyond ASCII becomes a private character from U+10FE80 on. So does each byte of a
%% name that has such characters, so that no two names get the same text. A zero byte becomes U+10FE00, because it would end
%% the name in a printed command, which would then act on another queue.
as_utf8(Bytes) ->
    case is_plain(Bytes) of
        true ->
            Bytes;
        false ->
            %% The interpreter would need a hundred times as long for a comprehension.
            ToCharacter = ets:match_spec_compile([{'$1', [{'>', '$1', 0}, {'<', '$1', 128}], ['$1']}, {'$1', [], [{'+', '$1', 16#10FE00}]}]),
            unicode:characters_to_binary(ets:match_spec_run(binary_to_list(Bytes), ToCharacter))
    end.


is_plain(Bytes) ->
    unicode:characters_to_binary(Bytes) =:= Bytes andalso binary:match(Bytes, [<<0>>, <<16#F4, 16#8F>>]) =:= nomatch.


%% `from_bytes` for many names. They rarely need a change, and one check of all is much faster than a call for each.
-spec all_from_bytes([binary()]) -> [binary()].
all_from_bytes(Names) ->
    AreShort = lists:max([0 | lists:map(fun erlang:byte_size/1, Names)]) =< 1024,
    case AreShort andalso is_plain(iolist_to_binary(lists:join(" ", Names))) of
        true -> Names;
        false -> [ from_bytes(Name) || Name <- Names ]
    end.


%% Returns `[Vhost, Name]` for each queue or exchange.
-spec resource_names([tuple()]) -> [[binary()]].
resource_names(Resources) ->
    Vhosts = all_from_bytes(mqctl_columns:match(Resources, {{resource, '$1', '_', '_'}, [], ['$1']})),
    Names = all_from_bytes(mqctl_columns:match(Resources, {{resource, '_', '_', '$1'}, [], ['$1']})),
    mqctl_columns:match(lists:zip(Vhosts, Names), {{'$1', '$2'}, [], [['$1', '$2']]}).


%% Undoes `from_bytes`, unless that has truncated the text.
-spec to_bytes(binary()) -> binary().
to_bytes(Text) ->
    << <<(bytes_of(Character))/binary>> || <<Character/utf8>> <= Text >>.


bytes_of(Character) when Character >= 16#10FE00, Character =< 16#10FEFF -> <<(Character - 16#10FE00)>>;
bytes_of(Character) -> <<Character/utf8>>.
