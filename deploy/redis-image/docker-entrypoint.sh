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

# give_named gives away the path that a directive names, if that is in /data.
give_named() {
	path=$(cd "$dir" 2>/dev/null && realpath -m -- "$2" 2>/dev/null) || return 0
	case $1:$path in
	dir:/data | dir:/data/*) give_data "$path" ;;
	appenddirname:/data/*) give "$path" ;;
	*file:/data/* | *filename:/data/* | include:/data/* | unixsocket:/data/*)
		give "$path" "${path%/*}" -maxdepth 0
		;;
	esac
	[ "$1" != dir ] || dir=$path
}

# give_files changes the owner of the server's files only. The volume may hold others.
give_files() {
	dir=$PWD
	[ "$dir" = / ] || give_data "$dir"
	give_data /data
	if [ -f "${2:-}" ]; then
		give_named include "$2"
		tr -d "\r\"'" <"$2" | grep -E '^\s*[a-z-]*(dir|file|name|include|socket)\s' |
			while read -r name value; do give_named "$name" "$value"; done
	fi
	name=
	for word; do
		case $name in --*dir | --*file | --*name | --include | --*socket)
			give_named "${name#--}" "$word"
			;;
		esac
		name=$word
	done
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
