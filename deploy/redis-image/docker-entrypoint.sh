#!/bin/sh
# Runs a command. Options or a configuration file alone are for redis-server, which does not run as
# root. 999 is the user of the Redis and Valkey images, so a volume works with each of them.
set -eu

# give takes the arguments of find. It does not touch a file that already has the right owner,
# because the node would take that for a restore. The node reports what it cannot open.
give() { find "$@" ! -user 999 -exec chown -h 999 {} + 2>/dev/null || true; }

give_data() {
	give "$1" -maxdepth 0
	give "$1"/repld "$1"/repld[.-]* "$1"/*.rdb "$1"/*.aof "$1"/appendonlydir
}

# give_named takes a directive or variable and its value. If that is a path in /data, it gives it
# away, with the directories that lead to it.
give_named() {
	case $1 in dir | include | unixsocket | *file | *name | *_*) ;; *) return 0 ;; esac
	path=$(cd "$dir" 2>/dev/null && realpath -m -- "${2#file://}" 2>/dev/null) || return 0
	[ "$1" != dir ] || dir=$path
	case $1:$path in
	dir:/data/*) give_data "$path" ;;
	REPLD_CONFIG:/data/*/*) give "${path%/*}" ;; # with its keys
	REPLD_CONFIG:/data/*) give "$path" /data/tls ;;
	*:/data/*) give "$path" ;;
	esac
	parent=$path
	while case $parent in /data/*/*) ;; *) false ;; esac do
		parent=${parent%/*}
		give "$parent" -maxdepth 0
	done
	if [ "$1" = include ] && [ -f "$path" ] && [ "$depth" -lt 8 ]; then
		sed -E 's/^\s*(\S+)/\L\1/; $a\' "$path" | tr -d "\r\"'" | give_lines
	fi
}

# give_lines reads names and values. It runs in a subshell.
give_lines() {
	depth=$((depth + 1))
	while read -r name value; do give_named "$name" "$value"; done
}

# give_files changes the owner of the server's files only. The volume may hold others.
give_files() {
	dir=$PWD depth=0
	[ "$dir" = / ] || give_data "$dir"
	give_data /data
	env | sed -nE 's/^(REPLD_\w+|\w+_PASSWORD_FILE)=/\1 /p' | give_lines
	shift
	printf '%s\n' "include $*" | sed 's/ --/\n/g' | give_lines
}

case ${1:--} in
-* | *.conf) set -- redis-server "$@" ;;
esac
case ${1##*/} in
redis-server | valkey-server) ;;
*) exec "$@" ;;
esac

set -f # the flags are split into words, but a * stays
# shellcheck disable=SC2086
set -- "$@" ${VALKEY_EXTRA_FLAGS:-}
set +f

[ "$(id -u)" = 0 ] || exec "$@"
if ! setpriv --reuid 999 --regid 999 --clear-groups true 2>/dev/null; then
	echo "cannot change the user, so the server runs as root; to avoid that, or if it" \
		"cannot open its files, start the container as their owner, such as --user 999" >&2
	exec "$@"
fi
(give_files "$@")
exec setpriv --reuid 999 --regid 999 --clear-groups --no-new-privs "$@"
