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

# Evaluates an expression that prints an answer of `mqctl_request`, and passes that answer on as `mqctl JSON`.
# Exit codes: 70 if the function has failed, 69 if the broker cannot be reached, 124 if it does not answer in time.
call_broker() { # SECONDS EXPRESSION
  output=$(evaluate "$1" "Lifeline = $lifeline, $2" 2>&1)
  status=$?

  result=$(printf '%s\n' "$output" | sed -n 's/^mqctl-result //p')
  if [ -n "$result" ]; then
    printf 'mqctl '
    printf '%s\n' "$result" | base64 -d
    echo
    return 0
  fi

  failure=$(printf '%s\n' "$output" | sed -n 's/^mqctl-failure //p')
  if [ -n "$failure" ]; then
    printf 'Error: %s\n' "$(printf '%s\n' "$failure" | base64 -d)" >&2
    return 70
  fi

  case $status in
    124 | 137 | 143)
      echo 'Error: the broker did not respond in time' >&2
      return 124
      ;;
  esac

  # Only the first line, because the rest may quote the expression.
  reason=$(printf '%s\n' "$output" | grep -v -e '^$' -e '^Error:$' -e 'support is deprecated' | head -n 1 | cut -c 1-300)
  printf 'Error: %s\n' "${reason#Error: }" >&2
  return 69
}

# erl_call starts in milliseconds. The CLI needs a second, but knows every configuration, and says why it cannot connect.
# The time limits apply here in the container: a CLI that hangs outlives kubectl, and takes the broker's memory.
evaluate() { # SECONDS EXPRESSION
  if can_use_erl_call; then
    with_erl_call 8 ok. >/dev/null 2>&1
    case $? in
      0) with_erl_call "$1" "$2"; return ;;
      124 | 137) return 124 ;;
    esac
  fi
  # The CLI would create a missing cookie file as the user of this shell, and a starting broker could not read it.
  [ -e "${HOME:-}/.erlang.cookie" ] || export HOME=/tmp
  # The wrapper script of RabbitMQ 4 passes its standard input on only if it has exactly one argument.
  printf '%s' "$2" | timeout -k 2 "$1" rabbitmqctl eval
}

# With TLS or another cookie, the broker would reject erl_call, and write an error to its log.
can_use_erl_call() {
  if grep -qs 'inet6\{0,1\}_tl[s]' /proc/[0-9]*/cmdline; then return 1; fi
  [ -z "${RABBITMQ_ERLANG_COOKIE:-}" ] || [ "$RABBITMQ_ERLANG_COOKIE" = "$(cat "${HOME:-}/.erlang.cookie" 2>/dev/null)" ]
}

with_erl_call() { # SECONDS EXPRESSION
  printf '%s\n' "$2" | timeout -k 2 "$1" erl_call -R -address "127.0.0.1:${RABBITMQ_DIST_PORT:-25672}" -fetch_stdout -e
}
