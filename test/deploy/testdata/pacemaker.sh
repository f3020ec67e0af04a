#!/bin/bash
# Usage: pacemaker.sh NAME BIN CONFIG
# Boots host NAME (a to d) as the first process of new namespaces, with the binaries in BIN and
# the directory CONFIG as /etc/repld. Run it below isolate.sh. The logs are in /var/log.
set -euo pipefail
name=$1 bin=$2 config=$3
exec >>"/var/log/$name.log" 2>&1
hostname "$name"
mount -t sysfs -o ro sysfs /sys
for dir in /run /srv /usr/local/bin; do mount -t tmpfs -o mode=755 tmpfs "$dir"; done
mount -t tmpfs tmpfs /dev/shm
for dir in /etc /usr/lib/ocf /usr/sbin; do
	mkdir -p "/run$dir"/{upper,work}
	mount -t overlay -o "lowerdir=$dir,upperdir=/run$dir/upper,workdir=/run$dir/work" overlay "$dir"
done
# These directories survive a reboot.
for dir in /var/lib /var/log; do
	mkdir -p "$dir/$name"
	mount --bind "$dir/$name" "$dir"
done

id repld || useradd --system repld
install "$bin/repld" "$bin/replctl" /usr/local/bin
install -D "$(dirname "$0")/../../../deploy/ocf/repld" /usr/lib/ocf/resource.d/repld/repld
install "$(dirname "$0")/fence_test" /usr/sbin
install -d -o repld -m 700 /etc/repld /var/lib/repld
install -o repld -m 600 "$config"/* /etc/repld
install -d -o hacluster -g haclient /var/lib/pacemaker/{,cib,cores,pengine} /var/log/pacemaker
mkdir -p /var/lib/corosync /run/resource-agents /srv/repld

cat >/etc/corosync/corosync.conf <<END
totem {
	version: 2
	cluster_name: test
	transport: udpu
}
system {
	sched_rr: no
	move_to_root_cgroup: no
}
resources {
	watchdog_device: off
}
quorum {
	provider: corosync_votequorum
}
logging {
	to_syslog: no
}
nodelist {
$(printf 'node {\nname: %s\nnodeid: %d\nring0_addr: 10.77.0.%d\n}\n' a 1 1 b 2 2 c 3 3 d 4 4)
}
END
corosync -f &
exec catatonit -- pacemakerd
