%% The record of the queues that are being recreated. It's a global parameter, so it's stored with
%% the queues themselves, and a broker can finish the work without mqctl.
-module(mqctl_recreation_record).

-export([read/0, write/1, clear/0, describe/0, require_none/0, holding_name/2, named/1]).

%% `limits` are the virtual hosts' own connection limits, and `none` while clients may connect.
%% `generation` numbers the holding queues. See `mqctl_recreation` for the stages.
-type record() :: #{
                    command := binary(),
                    goal := new | old,
                    stage := checking | emptying | swapping | filling,
                    generation := pos_integer(),
                    limits := list() | none,
                    closed_at := integer() | null,
                    has_bindings := boolean(),
                    policies := [tuple()],
                    queues := [map()]
                   }.


-spec read() -> record() | none.
read() ->
    case rabbit_runtime_parameters:value_global('mqctl-recreation') of
        not_found ->
            none;
        Text ->
            case catch binary_to_term(base64:decode(Text)) of
                {1, #{stage := _, queues := Queues} = Record} when is_list(Queues) -> Record;
                _ ->
                    mqctl_errors:fail("the global parameter `mqctl-recreation` is damaged, "
                                      "or was written by a newer mqctl; if it is damaged, "
                                      "remove it with `rabbitmqctl clear_global_parameter`")
            end
    end.


%% The value is text, because RabbitMQ exports every global parameter as JSON. Once a Khepri member
%% has this write, it also has all earlier ones, such as a queue that another broker declared.
-spec write(record()) -> record().
write(Record) ->
    Text = base64:encode(term_to_binary({1, Record}, [compressed])),
    rabbit_runtime_parameters:set_global('mqctl-recreation', Text, <<"mqctl">>),

    IsStored = fun() -> Text = rabbit_runtime_parameters:value_global('mqctl-recreation'), ok end,
    mqctl_errors:retry(IsStored, 20),
    Record.


-spec clear() -> ok.
clear() ->
    ok = rabbit_runtime_parameters:clear_global('mqctl-recreation', <<"mqctl">>).


%% What mqctl says about an unfinished recreation.
-spec describe() -> map() | null.
describe() ->
    case read() of
        none ->
            null;
        #{queues := Queues, limits := Limits, generation := Generations} = Record ->
            Names = [ map_get(name, Queue) || Queue <- Queues ],
            Holding = [ Holder
                        || Name <- Names,
                           Generation <- lists:seq(1, Generations),
                           Holder <- [holding_name(Name, Generation)],
                           rabbit_amqqueue:lookup(Holder) =/= {error, not_found} ],
            #{
              command => map_get(command, Record),
              queues => named(Names),
              holdingQueues => named(Holding),
              keepsClientsOut => Limits =/= none
             }
    end.


%% Until the work is done, the definitions lack queues, and have a limit that locks clients out.
-spec require_none() -> ok.
require_none() ->
    read() =:= none orelse mqctl_errors:fail("some queues are still being recreated"),
    ok.


%% A name can have at most 255 bytes.
-spec holding_name(tuple(), pos_integer()) -> tuple().
holding_name({resource, Vhost, queue, Name}, Generation) ->
    Suffix =
        case byte_size(Name) =< 230 of
            true -> Name;
            false -> base64:encode(erlang:md5(Name))
        end,
    Number = integer_to_binary(Generation),
    {resource, Vhost, queue, <<"mqctl.holding.", Number/binary, ".", Suffix/binary>>}.


%% Queue names as mqctl knows them.
-spec named([tuple()]) -> [map()].
named(Names) ->
    [ #{vhost => Vhost, name => Name} || [Vhost, Name] <- mqctl_text:resource_names(Names) ].
