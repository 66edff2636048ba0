#!/bin/sh
# Checks, without changing anything, that a user could write to a running broker's database.
# Prints `writable`, `missing` or `denied FILE`.
#
# Arguments: the data directory, the pod name, the user ID and the group IDs. Without a user ID,
# the platform assigns the same IDs as to the running broker.
set -eu
directory=$1 pod=$2 user=$3 groups=$4

current_user=$(id -u)
current_groups=$(id -G)
if [ -z "$user" ]; then
    user=$current_user
    groups="$groups $current_groups"
fi

database=
for path in "$directory/rabbit@$pod".*/; do
    case $path in
        *-plugins-expand/) ;;
        *) [ ! -d "$path" ] || database=$path ;;
    esac
done
# Without its feature flags, a broker would misread the database.
if [ -z "$database" ] || [ ! -e "${database%/}-feature_flags" ]; then
    echo missing
    exit
fi

# Lists the files whose owner and mode don't let the user write. The arguments are further tests.
find_denied() {
    set -- "$@" ! -type l ! -user "$user" ! -perm -006
    for group in $groups; do
        set -- "$@" ! \( -group "$group" -perm -060 \)
    done

    find -H "$directory" -prune "$@" -print || exit
    # The broker may delete a file at any time, which find counts as an error.
    find -H "$directory/rabbit@$pod".* "$@" -print 2>/dev/null || [ $? = 1 ]
}

deny() {
    printf 'denied %s\n' "$1"
    exit
}

files=$(find_denied)
if [ -z "$files" ]; then
    echo writable
    exit
fi

# An ACL or a file server can allow more than the mode shows, and will again for the same user.
denied=$(printf '%s\n' "$files" | while IFS= read -r file; do
    if [ "$user" != "$current_user" ] || { [ ! -w "$file" ] && [ -e "$file" ]; }; then
        printf '%s' "$file"
        break
    fi
done)
[ -z "$denied" ] || deny "$denied"

# That doesn't hold if the access comes from a group that the user is leaving.
for current_group in $current_groups; do
    denied=$(find_denied -group "$current_group" -perm -060)
    [ -z "$denied" ] || deny "$(printf '%s\n' "$denied" | head -n 1)"
done
echo writable
