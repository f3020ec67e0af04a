#!/bin/sh
# Runs a command. Options or a configuration file alone are for redis-server, which does not run as
# root. 999 is the user of the Redis and Valkey images, so a volume works with each of them.
set -eu
case ${1:--} in
-* | *.conf) set -- redis-server "$@" ;;
esac
case $(id -u):${1##*/} in
0:redis-server | 0:valkey-server)
	if ! setpriv --reuid 999 --regid 999 --clear-groups true 2>/dev/null; then
		echo "cannot change the user, so the server runs as root; to avoid that, or if it" \
			"cannot open its files, start the container as their owner, such as --user 999" >&2
		exec "$@"
	fi
	# A file that is mounted read-only keeps its owner. The node reports what it cannot open.
	chown -Rf 999 /data || true
	# Another working directory may hold more than the data, and the rest keeps its owner.
	if [ "$PWD" != / ]; then
		chown -f 999 . || true
		chown -Rf 999 repld repld.import* ./*.rdb ./*.aof appendonlydir || true
	fi
	exec setpriv --reuid 999 --regid 999 --clear-groups --no-new-privs "$@"
	;;
esac
exec "$@"
