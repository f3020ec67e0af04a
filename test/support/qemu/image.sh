#!/bin/sh
# Usage: image.sh DIR PACKAGE
# Writes what the guests boot: DIR/vmlinuz, DIR/initrd, and DIR/root.img with a Debian package
# installed. Debian itself is downloaded into DIR/root only once.
set -eu
out=$1 package=$2
root=$out/root

# The package's manual has Go files. A module boundary keeps them out of the pattern ./...
mkdir -p "$out"
echo 'module guest' >"$out/go.mod"

if [ ! -d "$root" ]; then
	rm -rf --one-file-system "$root.new"
	mmdebstrap --variant=apt --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
		--include=linux-image-cloud-amd64,tiny-initramfs,systemd-sysv,udev,iproute2,procps,e2fsprogs,socat \
		--include=pacemaker,pacemaker-cli-utils,pcs,resource-agents,drbd-utils \
		bookworm "$root.new"
	mv "$root.new" "$root"
fi

cp "$package" "$root/tmp/package.deb"
chroot "$root" dpkg --install /tmp/package.deb
chroot "$root" mktirfs -o /tmp/initrd -m no -M no \
	--include-modules=virtio_pci,virtio_blk,virtio_net "$(ls "$root/lib/modules")"
mv "$root/tmp/initrd" "$out/initrd"
cp "$root"/boot/vmlinuz-* "$out/vmlinuz"
rm -f "$root/tmp/package.deb" "$root/etc/hostname" "$root/etc/resolv.conf"
# Without an ID, the first boot would enable all services.
systemd-machine-id-setup --root "$root"

# Emulation is slow, so a guest runs only what its test enables.
units=$root/etc/systemd/system
rm -rf "$units"/*.wants "$root"/lib/systemd/system-generators/*
find "$root"/lib/systemd/system/*.wants -type l \
	! -name 'systemd-journald*' ! -name systemd-tmpfiles-setup.service ! -name dbus.socket -delete
printf '[Journal]\nReadKMsg=no\n' >"$root/etc/systemd/journald.conf"
cat >"$units/test-shell.service" <<'END'
[Unit]
Description=The address from the kernel's command line, and a shell for the test
Before=network-online.target

[Service]
ExecStartPre=ip address add ${ADDRESS}/24 dev eth0
ExecStartPre=ip link set eth0 up
ExecStart=socat TCP-LISTEN:2000,fork,reuseaddr EXEC:/bin/bash,nofork

[Install]
WantedBy=multi-user.target
END
systemctl --quiet --root "$root" enable test-shell

rm -f "$out/root.img"
mkfs.ext4 -q -E lazy_itable_init=0 -N 65536 -d "$root" "$out/root.img" 8G
