# shellcheck shell=sh
# Keeps a list of things to clean up, and cleans up whatever is still on it when the input closes.
# Each line of input is a verb and an item: `process:PID`, `tree:PID` or `directory:PATH`.
#
# The script appears in this shell's arguments. Keep the program's name out of it, or `pkill -f`
# would kill both at once.

trap '' HUP INT QUIT TERM
PATH=$PATH:/usr/bin:/bin

# Small container images have no pgrep.
children() {
  pgrep -P "$1" || cat /proc/"$1"/task/*/children
}

kill_tree() {
  # A stopped process can't start more children.
  kill -s STOP "$1" || return
  for child in $(children "$1"); do
    kill_tree "$child"
  done
  kill -s KILL -- "-$1" || kill -s KILL "$1"
}

kill_item() {
  case $1 in
    process:*) kill -s KILL "${1#*:}" ;;
    tree:*) kill_tree "${1#*:}" ;;
  esac
}

while read -r verb subject; do
  case $verb in
    watch) set -- "$@" "$subject" ;;
    kill) kill_item "$subject" ;;
    forget)
      for item; do
        shift
        [ "$item" = "$subject" ] || set -- "$@" "$item"
      done
      ;;
  esac
done

for item; do
  kill_item "$item"
done

for item; do
  case $item in
    directory:*) rm -rf -- "${item#*:}" ;;
  esac
done
