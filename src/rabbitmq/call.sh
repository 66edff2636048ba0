# shellcheck shell=sh
# Runs in a broker's container. Everything travels over standard input, because an expression may contain a password.

# Runs a command and exits with its status. mqctl keeps standard input open while it waits, because Kubernetes gives a
# container no other sign that a client has gone. `cat` ends with that input, and `mqctl_limits` in the broker watches it.
# This must be the last line of a script, or `cat` would read the rest.
while_mqctl_waits() { # COMMAND
  { cat <&3 >/dev/null 2>&1 & } 3<&0
  lifeline=$!
  ("$1") </dev/null
  status=$?

  # The first process of a container may not reap orphans.
  { kill -KILL "$lifeline"; wait "$lifeline"; } 2>/dev/null
  exit "$status"
}

call_broker() { # SECONDS EXPRESSION
  send "$@"
  print_answer 1
}

# Evaluates an expression that prints one or more answers of `mqctl_request`, and keeps them for `print_answer`.
# erl_call starts in milliseconds. The CLI needs a second, but knows every configuration, and says why it cannot connect.
# The time limits apply here in the container: a CLI that hangs outlives kubectl, and takes the broker's memory.
send() { # SECONDS EXPRESSION
  output=
  try_erl_call
  status=$?

  case $status in
    0) client=with_erl_call ;;
    124 | 137) return ;;
    *)
      client=with_cli
      echo "mqctl-trace: used rabbitmqctl, which is slower, because $obstacle" >&2
      ;;
  esac

  output=$("$client" "$1" "Lifeline = $lifeline, $2" 2>&1)
  status=$?
}

# Passes an answer on as `mqctl JSON`.
# Exit codes: 70 if the function has failed, 69 if the broker cannot be reached, 124 if it does not answer in time.
print_answer() { # NUMBER
  encoded=$(printf '%s\n' "$output" | grep -a -e '^mqctl-result ' -e '^mqctl-failure ' | sed -n "$1p")
  case $encoded in
    mqctl-result*)
      printf 'mqctl '
      decode "$encoded"
      echo
      return 0
      ;;
    mqctl-failure*)
      printf 'Error: %s\n' "$(decode "$encoded")" >&2
      return 70
      ;;
  esac

  case $status in
    124 | 137 | 143)
      echo 'Error: the broker did not respond in time' >&2
      return 124
      ;;
  esac

  # Only the first line, because the rest may quote the expression.
  reason=$(printf '%s\n' "$output" | grep -v -e '^$' -e '^mqctl-' -e '^Error:$' -e 'support is deprecated' | head -n 1 | cut -c 1-300)

  # erl_call quotes it on the first line if the broker dies during the call. `16#` starts each piece of encoded input.
  case $reason in
    *Lifeline* | *'16#'*) reason='the call ended without a response; the broker may have stopped' ;;
  esac
  printf 'Error: %s\n' "${reason#Error: }" >&2
  return 69
}

decode() { printf '%s\n' "$1" | cut -d ' ' -f 2 | base64 -d; }

# Sets `obstacle` if it fails. With TLS or another cookie, the broker would reject erl_call, and write an error to its log.
try_erl_call() {
  if cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' | grep -q 'inet6\{0,1\}_tl[s]'; then
    obstacle='erl_call does not support TLS between brokers'
  elif [ -n "${RABBITMQ_ERLANG_COOKIE:-}" ] && [ "$RABBITMQ_ERLANG_COOKIE" != "$(cat "${HOME:-}/.erlang.cookie" 2>/dev/null)" ]; then
    obstacle='the cookie file does not match RABBITMQ_ERLANG_COOKIE'
  elif ! find_erl_call; then
    obstacle='the image has no erl_call'
  else
    greeting=$(with_erl_call 8 ok. 2>&1)
    case $?:$greeting in
      0:*) return 0 ;;
      124:* | 137:*) return 124 ;;
      *-fetch_stdout*) obstacle='erl_call cannot relay output before Erlang 24' ;;
      *) obstacle="erl_call failed: $(printf '%s\n' "${greeting#erl_call: }" | head -n 1)" ;;
    esac
  fi
  return 1
}

# Erlang's `make install` puts `erl` on PATH, but not erl_call. That `erl` is a link into the installation, or a copy beside it.
find_erl_call() {
  erl_call=$(command -v erl_call) && return

  erl=$(readlink -f "$(command -v erl)" 2>/dev/null)
  for root in "${erl%/bin/erl}" "${erl%/bin/erl}/lib/erlang"; do
    for erl_call in "$root/bin/erl_call" "$root"/erts-*/bin/erl_call "$root"/lib/erl_interface-*/bin/erl_call; do
      if [ -x "$erl_call" ]; then return 0; fi
    done
  done
  return 1
}

with_erl_call() { # SECONDS EXPRESSION
  printf '%s\n' "$2" | timeout -k 2 "$1" "$erl_call" -R -address "127.0.0.1:${RABBITMQ_DIST_PORT:-25672}" -fetch_stdout -e
}

with_cli() { # SECONDS EXPRESSION
  # The CLI would create a missing cookie file as the user of this shell, and a starting broker could not read it.
  [ -e "${HOME:-}/.erlang.cookie" ] || export HOME=/tmp

  # The wrapper script of RabbitMQ 4 passes its standard input on only if it has exactly one argument.
  printf '%s' "$2" | timeout -k 2 "$1" rabbitmqctl eval
}
