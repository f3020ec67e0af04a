#!/bin/busybox sh
# The first process of the arm64 guest: see run.sh. If it exits, the machine stops.
set -e
/bin/busybox --install -s /bin
mkdir -p /dev /proc /sys /etc /src /tmp
mount -t devtmpfs dev /dev
mount -t proc proc /proc
mount -t sysfs sys /sys
ln -s /proc/self/fd /dev/fd
ln -s /dev/fd/0 /dev/stdin
ln -s /dev/fd/1 /dev/stdout
depmod
modprobe -a virtio_pci virtio_blk
mount -t ext4 /dev/vda /src
mkdir /src/bin/tmp
mount -o bind /src/bin/tmp /tmp
ip link set lo up
hostname guest
echo '127.0.0.1 localhost guest' >/etc/hosts
echo 'root:x:0:0::/tmp:/bin/sh' >/etc/passwd
export PATH=/bin HOME=/tmp CI=true
uname -srm

# check DIR COMMAND... runs a test program in its package's directory.
check() {
	cd "/src/$1"
	name=$1 began=$(date +%s) result=ok
	shift
	"$@" -test.timeout 2h >/output 2>&1 || { result=FAIL failed=1 && cat /output; }
	echo "$result $name $(($(date +%s) - began)) s"
}

failed=
export REPLD_BIN=/src/bin
check test/demo env DEMO=1 /src/bin/demo.test -test.run TestFailoverDemo
[ -n "$failed" ] || tail -n 4 /output
# The golden data of all formats was written on amd64.
check test/e2e /src/bin/e2e.test -test.parallel 1 -test.run 'TestGolden(Cluster|States)$'
unset REPLD_BIN # the tests of the configuration would take it for a misspelled setting
while read -r package; do
	check "$package" env GOGC=400 "/src/bin/tests/$package.test" -test.short </dev/null
done </src/packages
[ -n "$failed" ] || echo 'all tests have passed'
poweroff -f
