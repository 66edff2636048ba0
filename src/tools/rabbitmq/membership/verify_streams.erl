% Fails if a stream ends earlier than `shrink_streams.erl` has noted.
Noted = case file:read_file(OffsetsFile) of {ok, Bytes} -> binary_to_term(Bytes); {error, enoent} -> #{} end,
IsShorter = fun(Stream) ->
  case maps:find(StreamId(Stream), Noted) of
    {ok, Offset} -> LastOffset(Stream) < Offset;
    error -> false end end,

case [Name(Stream) || Stream <- Streams(), IsShorter(Stream)] of
  [] -> file:delete(OffsetsFile), ok;
  [First | _] = All -> Fail("~b streams have lost messages, such as `~ts`; to accept that, delete the file ~ts",
    [length(All), First, OffsetsFile]) end.
