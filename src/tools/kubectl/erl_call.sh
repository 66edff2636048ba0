# shellcheck shell=sh disable=SC2154  # mqctl assigns `code` before this script.
# Evaluates `code`, which must return `ok`, in the broker of this container, and prints its output.
# The arguments are the time limit in seconds and the command that runs if erl_call cannot do this.
seconds=$1 node=${RABBITMQ_NODENAME:-}
shift
case ${node#*@} in *.*) names=-name ;; *) names=-sname ;; esac
# With these settings, the broker would reject erl_call and log an error.
case ${RABBITMQ_CTL_ERL_ARGS:-} in *-proto_dist*) node= ;; esac
if [ -n "$node" ] && [ -z "${RABBITMQ_ERLANG_COOKIE:-}" ]; then
  answer=$(printf '%s\n' "$code" | timeout -k 2 "$seconds" erl_call -R "$names" "$node" -fetch_stdout -e 2>/dev/null)
  # erl_call exits with 0 after an exception too. It prints the result after the output.
  case $?:$answer in
    0:*'{ok, ok}') printf '%s\n' "${answer%'{ok, ok}'}" && exit ;;
    124:* | 137:* | 143:*) exit 124 ;;
  esac
fi
printf '%s' "$code" | timeout -k 2 "$seconds" "$@"
