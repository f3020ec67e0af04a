#!/usr/bin/env bash
# Usage: run.sh DIR [PACKAGE...]
# Builds the programs and tests for arm64 in DIR, and runs them in an emulated machine with its own
# kernel, because user-mode emulation lacks asynchronous I/O. The packages limit the first
# tier. Run it through make test-arm64.
set -euo pipefail
here=$PWD/test/arm64 out=$PWD/$1
shift
for program in qemu-system-aarch64 mmdebstrap faketime cpio mkfs.ext4; do
	command -v $program >/dev/null || {
		echo "$program is missing: apt-get install qemu-system-arm mmdebstrap faketime cpio e2fsprogs" >&2
		exit 1
	}
done
mkdir -p "$out"
clean() { rm -rf "${out:?}"/{disk,disk.img,initrd,initrd.img}; }
clean
trap clean EXIT

if [ ! -d "$out/debian" ]; then
	rm -rf "$out/debian.new"
	mmdebstrap --variant=extract --architectures=arm64 --skip=check/qemu \
		--include=linux-image-cloud-arm64,busybox-static,redis-tools bookworm "$out/debian.new"
	mv "$out/debian.new" "$out/debian"
fi

install -D "$here/init.sh" "$out/initrd/init"
install -D "$out/debian/bin/busybox" "$out/initrd/bin/busybox"
install "$out/debian/usr/bin/redis-cli" "$out/initrd/bin/"
(cd "$out/debian" && find lib usr/lib -name 'virtio*.ko' -o -name '*.so.*' | cpio --quiet -pd ../initrd)
(cd "$out/initrd" && find . | cpio --quiet -o -H newc >../initrd.img)

# The disk has the source, for the tests' files. The tests of the source skip bin.
export GOOS=linux GOARCH=arm64
disk=$out/disk
mkdir -p "$disk"
git ls-files -z --cached --others --exclude-standard | cpio --quiet -0 -pd "$disk"
echo "compiling for arm64"
go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' "${@:-./...}" |
	sed 's,^repld/,,' | tee "$disk/packages" |
	xargs -I {} go test -vet=off -ldflags=-s -c -o "$disk/bin/tests/{}.test" ./{}
go build -o "$disk/bin/" ./cmd/repld ./cmd/replctl
go test -tags "$TAGS,e2e" -vet=off -c -o "$disk/bin/" ./test/demo ./test/e2e
mkfs.ext4 -qF -d "$disk" "$out/disk.img" 16G

# The guest's clocks run at a tenth of the real speed. That scales all timeouts, and keeps timers
# from using up the emulated processors.
faketime -m -f '+0 x0.1' \
	qemu-system-aarch64 -machine virt -cpu cortex-a72 -smp "$(($(nproc) < 8 ? $(nproc) : 8))" -m 6G \
	-nic none -display none -serial stdio -no-reboot \
	-drive "file=$out/disk.img,format=raw,if=virtio,cache=unsafe" \
	-kernel "$out"/debian/boot/vmlinuz-* -initrd "$out/initrd.img" \
	-append 'console=ttyAMA0 quiet panic=-1 mitigations=off' </dev/null | tee "$out/console.log"
grep -q '^all tests have passed' "$out/console.log"
