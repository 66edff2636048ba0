# shellcheck shell=bash disable=SC2034
# Option parsing for all commands. Both `--name e2e` and `--name=e2e` work, and each command lists the options it accepts.

NAME=e2e NODES=3 IP_FAMILY=ipv4 FLAGS=" " WORDS=()

parse_arguments() { # "TAKEN OPTIONS" ARGUMENT... : sets NAME, NODES, IP_FAMILY, FLAGS and WORDS; prints usage and exits on --help
  local taken=" $1 "
  shift
  while [ $# -gt 0 ]; do
    case $1 in
      -h | --help) usage && exit 0 ;;
      --name=* | --nodes=* | --ip-family=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" && continue ;;
      --name | --nodes | --ip-family) take_value "$taken" "$@" && shift ;;
      --*) take_flag "$taken" "$1" ;;
      *) [[ $taken == *" words "* ]] || refuse "unexpected argument \`$1\`"; WORDS+=("$1") ;;
    esac
    shift
  done
}

take_value() { # TAKEN OPTION VALUE...
  [[ $1 == *" ${2#--} "* ]] || refuse "unknown option \`$2\`"
  case $2 in
    --name) NAME=${3:-} && check_name ;;
    --nodes) NODES=${3:-} && check_nodes ;;
    --ip-family) IP_FAMILY=${3:-} && check_ip_family ;;
  esac
}

take_flag() { # TAKEN FLAG
  [[ $1 == *" ${2#--} "* ]] || refuse "unknown option \`$2\`"
  FLAGS+="${2#--} "
}

flag() { [[ $FLAGS == *" $1 "* ]]; }

check_name() { # the name is part of host names, cgroups and socket paths
  [[ $NAME =~ ^[a-z]([a-z0-9-]{0,14}[a-z0-9])?$ ]] || refuse "invalid cluster name \`$NAME\`: use 1 to 16 characters from a-z, 0-9 and -"
}

check_nodes() {
  [[ $NODES =~ ^[1-9]$ ]] || refuse "--nodes takes a number from 1 to 9, not \`$NODES\`"
}

check_ip_family() {
  [[ $IP_FAMILY =~ ^(ipv4|ipv6|dual)$ ]] || refuse "--ip-family takes ipv4, ipv6 or dual, not \`$IP_FAMILY\`"
}

refuse() { # MESSAGE : exits with a usage error
  printf 'error: %s\n' "$1" >&2
  printf 'hint: %s --help\n' "$0" >&2
  exit 2
}
