# shellcheck shell=sh disable=SC2154  # mqctl assigns `code` before this script.
# Evaluates `code`, which must return `ok`, in the broker of this container, and prints its output.
# The arguments are the time limit in seconds and the command that runs if erl_call cannot do this.
seconds=$1 node=${RABBITMQ_NODENAME:-}
shift
case ${node#*@} in *.*) names=-name ;; *) names=-sname ;; esac
# With TLS or another cookie, the broker would reject erl_call and log an error.
case ${RABBITMQ_CTL_ERL_ARGS:-} in *ssl_dist_opt*) node= ;; esac
[ -z "${RABBITMQ_ERLANG_COOKIE:-}" ] || node=
evaluate() { printf '%s\n' "$2" | timeout -k 2 "$1" erl_call -R "$names" "$node" -fetch_stdout -e 2>/dev/null; }
# erl_call would wait for a frozen broker until the time limit. rabbitmqctl gives up earlier, and says why.
if [ -n "$node" ] && evaluate 3 ok. >/dev/null; then
  answer=$(evaluate "$seconds" "$code")
  # erl_call exits with 0 after an exception too. It prints the result after the output.
  case $?:$answer in
    0:*'{ok, ok}') printf '%s\n' "${answer%'{ok, ok}'}" && exit ;;
    124:* | 137:* | 143:*) exit 124 ;;
  esac
fi
printf '%s' "$code" | timeout -k 2 "$seconds" "$@"
