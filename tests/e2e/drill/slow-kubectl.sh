#!/bin/sh
# Delays the first call that orphans a StatefulSet's pods, until the test deletes kubectl.waiting. Must be first in PATH.
PATH=${PATH#*:}

case $* in
  *--cascade=orphan*)
    if mkdir "$0.delayed" 2>/dev/null; then touch "$0.waiting"; fi
    while [ -e "$0.waiting" ]; do sleep 1; done
    ;;
esac
exec kubectl "$@"
