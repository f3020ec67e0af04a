#!/bin/bash
# Usage: isolate.sh COMMAND...
# Runs a command with its own network, processes, cgroups and system directories. No route leads
# outside, the kernel's global settings are read-only, and every process ends with the command.
set -euo pipefail

# own_cgroups prints the directory of this process's cgroup in each mounted hierarchy.
own_cgroups() {
	local controllers path filter root
	while IFS=: read -r _ controllers path; do
		filter=(-t cgroup2)
		[ -z "$controllers" ] || filter=(-t cgroup -O "$controllers")
		if root=$(findmnt -nf -o TARGET "${filter[@]}"); then echo "$root$path"; fi
	done </proc/self/cgroup
}

outside() {
	mapfile -t cgroups < <(own_cgroups | sed "s,\$,/repld-test-$$,")
	trap 'find "${cgroups[@]}" -depth -type d -delete || true' EXIT
	mkdir "${cgroups[@]}"
	(
		for cgroup in "${cgroups[@]}"; do
			if [ -e "$cgroup/cpuset.effective_cpus" ]; then # version 1 starts with empty sets
				for set in cpus mems; do cat "$cgroup/../cpuset.$set" >"$cgroup/cpuset.$set"; done
			fi
			echo $BASHPID >"$cgroup/cgroup.procs"
		done
		exec unshare --mount --net --ipc --uts --cgroup --pid --kill-child --mount-proc \
			setpriv --bounding-set -sys_boot,-sys_module,-sys_time "$0" "$@"
	)
}

remount_cgroups() {
	local mounts target type options
	mounts=$(findmnt -Rnr -o TARGET,FSTYPE,FS-OPTIONS /sys/fs/cgroup)
	umount -l /sys
	mount -t sysfs -o ro sysfs /sys
	while read -r target type options; do
		mkdir -p "$target"
		mount -t "$type" -o "$options,rw" "$type" "$target"
	done <<<"$mounts"
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then # version 2 allows processes only in leaves
		mkdir /sys/fs/cgroup/init
		echo 1 >/sys/fs/cgroup/init/cgroup.procs
	fi
}

inside() {
	# A copy of another test's mount would keep its loop device busy.
	awk -v tmp="^${TMPDIR:-/tmp}/" '$1 ~ "^/dev/loop" && $2 ~ tmp {print $2}' /proc/mounts |
		xargs -r umount -l || true
	remount_cgroups
	for path in /proc/sys/{fs,kernel,vm} /proc/sysrq-trigger; do
		[ ! -e "$path" ] || mount --bind -o ro "$path" "$path"
	done
	for dir in /run /var/{cache,lib,log}; do mount -t tmpfs -o mode=755 tmpfs "$dir"; done
	mount -t tmpfs tmpfs /dev/shm
	mkdir -p /run/etc/{upper,work} /run/lock
	mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
	rm -f /etc/resolv.conf
	echo 'nameserver 127.0.0.1' >/etc/resolv.conf
	mount --make-rshared /
	ip link set lo up
	exec catatonit -- "$@"
}

if [ $$ = 1 ]; then inside "$@"; else outside "$@"; fi
