% The number of members that a queue was declared with. Streams have one on each broker by default, but three are enough.
DeclaredSize = fun(Queue) ->
  {Argument, Default} = case amqqueue:get_type(Queue) of
    rabbit_quorum_queue -> {<<"x-quorum-initial-group-size">>, application:get_env(rabbit, quorum_cluster_size, 3)};
    rabbit_stream_queue -> {<<"x-initial-cluster-size">>, 3};
    _ -> {none, 1} end,
  case lists:keyfind(Argument, 1, amqqueue:get_arguments(Queue)) of
    {_, _, Declared} when is_integer(Declared), Declared > 0 -> Declared;
    _ -> Default end end,
