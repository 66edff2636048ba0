% The beginning of `shrink_streams.erl` and `verify_streams.erl`.
Streams = fun() -> [Queue || Queue <- rabbit_amqqueue:list(), IsStream(Queue)] end,
% The id changes if a client deletes a stream and declares it again.
StreamId = fun(Stream) -> maps:get(name, amqqueue:get_type_state(Stream)) end,
LastOffset = fun(Stream) ->
  Writer = amqqueue:get_pid(Stream),
  {Offset, _} = maps:get(node(Writer), osiris_writer:query_replication_state(Writer)),
  Offset end,

DataFolder = try rabbit:data_dir() catch error:undef -> rabbit_mnesia:dir() end,
OffsetsFile = filename:join(filename:dirname(DataFolder), "mqctl-stream-offsets"),
