#!/bin/sh
# Makes mqctl lose the race against a controller: a call that orphans a StatefulSet's pods only returns once the StatefulSet is back.
# Must be first in PATH, with the release's namespace in NAMESPACE.
PATH=${PATH#*:}

case $* in
  *--dry-run*) ;;
  *delete*--cascade=orphan*)
    kubectl "$@" || exit
    kubectl --namespace "$NAMESPACE" wait --for create statefulset/mq --timeout 50s >/dev/null 2>&1
    exit 0
    ;;
esac
exec kubectl "$@"
