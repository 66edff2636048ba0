# shellcheck shell=bash
# The init containers of Bitnami's chart source this file, and fail without it.

log_line() { # LEVEL WORD...
  echo "$(date +%T) $*" >&2
}

info() {
  log_line info "$@"
}

warn() {
  log_line warn "$@"
}

error() {
  log_line error "$@"
}

debug() { # has to exist, but says nothing
  :
}
