% A field of the status: the Erlang applications that run. Each plugin is one. `rabbit_plugins:active` would read the
% folder of every plugin for the same answer.
applications => case R of
  true -> N(T(fun() -> [App || {App, _, _} <- application:which_applications()] end));
  _ -> null
end,
