# Erlang cookie and password: keep this file, keep it secret, keep it out of version control.
erlangCookie: "FIXTURECOOKIE0123456789"
password: "fixture-password-4711"
