% Reads the members of queues from the processes on all brokers, with a few calls for each broker and none for a queue.
% `Which` is `all`, or `impaired` for the queues that lack a leader or a member.
% The doctor passes this text and its beginning in single quotes of a shell, so they must contain none.
Brokers = Either(fun() -> rabbit_nodes:list_members() end, fun() -> rabbit_nodes:all() end),
Connected = [B || B <- Brokers, lists:member(B, [node() | nodes()])],
Serves = lists:zip(Connected, erpc:multicall(Connected, rabbit, is_running, [], 3000)),
Asked = [B || {B, {ok, true}} <- Serves],
Vhosts = rabbit_vhost:list_names(),
Pids = [P || Q <- Queues, P <- [amqqueue:get_pid(Q)], is_pid(P)],
Set = fun(List) -> maps:from_list([{X, true} || X <- List]) end,
Ask = fun(B) -> Call = fun(M, F, A) -> erpc:call(B, M, F, A, 3000) end,
  Names = Set(Call(erlang, registered, [])),
  #{raft => maps:from_list([{element(1, R), tl(tuple_to_list(R))} || R <- Call(ets, tab2list, [ra_state]), is_map_key(element(1, R), Names)]),
    alive => Set(Call(lists, filter, [fun erlang:is_process_alive/1, [P || P <- Pids, node(P) =:= B]])),
    wal => is_map_key(ra_log_wal, Names),
    streams => Call(osiris_counters, overview, []),
    vhosts => Call(lists, filter, [fun rabbit_vhost_sup_sup:is_vhost_alive/1, Vhosts])} end,
Seen = maps:from_list([{B, A} || B <- Asked, A <- [catch Ask(B)], is_map(A)]),
Role = fun(Type, Q, B) -> case {Type, amqqueue:get_pid(Q), Seen} of
  {quorum, {Name, _}, #{B := #{raft := Raft}}} -> case maps:get(Name, Raft, none) of
    none -> none; [leader | _] -> leader; [_, promotable] -> joining; [_, non_voter] -> joining; _ -> follower end;
  {_, P, #{B := #{alive := Alive}}} when is_map_key(P, Alive) -> leader;
  {stream, _, #{B := #{streams := Streams}}} ->
    case is_map_key({osiris_replica, amqqueue:get_name(Q)}, Streams) of true -> follower; _ -> none end;
  _ -> none end end,
Members = fun(classic, Q) -> [amqqueue:qnode(Q)];
  (_, Q) -> case maps:get(nodes, amqqueue:get_type_state(Q)) of M when is_map(M) -> maps:keys(M); L -> L end end,
Describe = fun(Q) -> {resource, V, queue, Name} = amqqueue:get_name(Q), Type = maps:get(amqqueue:get_type(Q), Types),
  Roles = [{B, Role(Type, Q, B)} || B <- lists:usort(Members(Type, Q))],
  #{vhost => Text(V), name => Text(Name), type => Type, size => DeclaredSize(Q), members => [B || {B, _} <- Roles],
    leader => hd([B || {B, leader} <- Roles] ++ [null]), joining => [B || {B, joining} <- Roles],
    online => [B || {B, R} <- Roles, R =:= leader orelse R =:= follower]} end,
IsImpaired = fun(#{leader := Leader, members := All, online := Online, size := N}) ->
  Leader =:= null orelse All =/= Online orelse length(All) < min(N, length(Brokers)) end,
#{brokers => lists:sort(Brokers), running => lists:sort(maps:keys(Seen)),
  silent => [B || {B, A} <- Serves, A =/= {ok, false}, not is_map_key(B, Seen)],
  raftStopped => [B || {B, #{wal := false}} <- maps:to_list(Seen)],
  stoppedVhosts => [#{vhost => Text(V), broker => B} || {B, #{vhosts := Up}} <- maps:to_list(Seen), V <- Vhosts -- Up],
  queues => [D || Q <- Queues, D <- [Describe(Q)], Which =:= all orelse IsImpaired(D)]}
