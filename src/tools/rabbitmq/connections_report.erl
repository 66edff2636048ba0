% The answer is base64, because versions of the CLI differ in how they print text beyond ASCII.
Connected = iolist_to_binary(rabbit_json:encode(lists:usort(Connections()))),
io:format("mqctl ~s~n", [base64:encode(Connected)]).
