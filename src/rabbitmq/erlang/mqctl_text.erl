%% Carries client-supplied text through JSON. Queue names and many other values can contain any
%% bytes and be of any length.
-module(mqctl_text).

-export([from_bytes/1, from_bytes/2, all_from_bytes/1, resource_names/1, to_bytes/1]).


%% AMQP 0-9-1 limits names to 255 bytes, so those are never truncated.
-spec from_bytes(binary()) -> binary().
from_bytes(Bytes) ->
    from_bytes(Bytes, 1024).


%% Returns UTF-8. Longer text is truncated, and ends with its length and a checksum, so that
%% different names stay different.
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


%% In a name that isn't valid UTF-8, each non-ASCII byte becomes a private-use character, starting
%% at U+10FE80. The same goes for a name that already contains such characters, so that names never
%% collide. NUL becomes U+10FE00, because it would cut the name short in a printed command, which
%% would then act on a different queue.
as_utf8(Bytes) ->
    case is_plain(Bytes) of
        true ->
            Bytes;
        false ->
            %% An interpreted comprehension would be a hundred times slower.
            ToCharacter =
                ets:match_spec_compile([{'$1', [{'>', '$1', 0}, {'<', '$1', 128}], ['$1']},
                                        {'$1', [], [{'+', '$1', 16#10FE00}]}]),
            unicode:characters_to_binary(ets:match_spec_run(binary_to_list(Bytes), ToCharacter))
    end.


is_plain(Bytes) ->
    unicode:characters_to_binary(Bytes) =:= Bytes andalso
    binary:match(Bytes, [<<0>>, <<16#F4, 16#8F>>]) =:= nomatch.


%% `from_bytes` for many names. They rarely need changing, and one combined check is much faster
%% than a call per name.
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
    Vhosts =
        all_from_bytes(mqctl_columns:match(Resources, {{resource, '$1', '_', '_'}, [], ['$1']})),
    Names =
        all_from_bytes(mqctl_columns:match(Resources, {{resource, '_', '_', '$1'}, [], ['$1']})),
    mqctl_columns:match(lists:zip(Vhosts, Names), {{'$1', '$2'}, [], [['$1', '$2']]}).


%% Undoes `from_bytes`, unless the text was truncated.
-spec to_bytes(binary()) -> binary().
to_bytes(Text) ->
    << <<(bytes_of(Character))/binary>> || <<Character/utf8>> <= Text >>.


bytes_of(Character) when Character >= 16#10FE00, Character =< 16#10FEFF ->
    <<(Character - 16#10FE00)>>;
bytes_of(Character) -> <<Character/utf8>>.
