# Erlang cookie and password: keep this file, keep it secret, keep it out of version control.
erlangCookie: "lHglUcaDVA2KXf7ahiaIUlc8u0M3tCyI"
password: "FbJUxtbG1CLHYoBdgkduuIpjvED7nWre"
