#!/bin/sh
# Runs a command. Options or a configuration file alone are for redis-server, which does not run as
# root. 999 is the user of the Redis and Valkey images, so a volume works with each of them.
set -eu
case ${1:--} in
-* | *.conf) set -- redis-server "$@" ;;
esac
case $(id -u):${1##*/} in
0:redis-server | 0:valkey-server)
	# A file that is mounted read-only keeps its owner. The node reports what it cannot open.
	chown -Rf 999 /data || true
	exec setpriv --reuid 999 --regid 999 --clear-groups --no-new-privs "$@"
	;;
esac
exec "$@"
