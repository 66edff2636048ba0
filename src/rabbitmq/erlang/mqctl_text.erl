%% Carries names through JSON without a change. Clients choose the names of queues, and these can be any bytes.
-module(mqctl_text).

-export([from_bytes/1, all_from_bytes/1, to_bytes/1, escape_json/1]).


%% Returns UTF-8. In a name that is not UTF-8, each byte beyond ASCII becomes a private character from U+10FE80 on. So
%% does each byte of a name that has such characters, so that no two names get the same text. A zero byte becomes U+10FE00,
%% because it would end the name in a printed command, which would then act on another queue.
-spec from_bytes(binary()) -> binary().
from_bytes(Bytes) ->
    case is_plain(Bytes) of
        true -> Bytes;
        false -> << <<(character_of(Byte))/utf8>> || <<Byte>> <= Bytes >>
    end.


is_plain(Bytes) ->
    unicode:characters_to_binary(Bytes) =:= Bytes andalso binary:match(Bytes, [<<0>>, <<16#F4, 16#8F>>]) =:= nomatch.


character_of(Byte) when Byte > 0, Byte < 128 -> Byte;
character_of(Byte) -> 16#10FE00 + Byte.


%% `from_bytes` for many names. They rarely need a change, and one check of all is much faster than a call for each.
-spec all_from_bytes([binary()]) -> [binary()].
all_from_bytes(Names) ->
    case is_plain(iolist_to_binary(lists:join(" ", Names))) of
        true -> Names;
        false -> [ from_bytes(Name) || Name <- Names ]
    end.


%% Undoes `from_bytes`.
-spec to_bytes(binary()) -> binary().
to_bytes(Text) ->
    << <<(bytes_of(Character))/binary>> || <<Character/utf8>> <= Text >>.


bytes_of(Character) when Character >= 16#10FE00, Character =< 16#10FEFF -> <<(Character - 16#10FE00)>>;
bytes_of(Character) -> <<Character/utf8>>.


%% Returns the same JSON in ASCII.
-spec escape_json(binary()) -> iodata().
escape_json(Json) ->
    [ escape(Part) || Part <- re:split(Json, "([\\x80-\\xff]+)") ].


escape(<<First, _/binary>> = Characters) when First >= 128 ->
    [ io_lib:format("\\u~4.16.0b", [Unit]) || <<Unit:16>> <= unicode:characters_to_binary(Characters, utf8, utf16) ];
escape(Ascii) ->
    Ascii.
