# shellcheck shell=sh
# Runs in a broker's container, with the arguments SECONDS TOOL ARGUMENT... mqctl joins the commands into one line.

# The tool would create a missing cookie file as the user of this shell, and a starting broker could not read it.
[ -e "${HOME:-}/.erlang.cookie" ] || export HOME=/tmp

# A tool that hangs outlives kubectl, and takes the broker's memory.
exec timeout -k 2 "$@"
