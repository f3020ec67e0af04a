package torture

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"
)

// disk is an ext4 image on a loop device that can simulate a power loss.
type disk struct {
	image string
	mount string
}

// diskBytes is the size of the sparse image.
const diskBytes = 512 << 20

// newDisk makes a file system and mounts it.
func newDisk(dir, name string, size int64) (*disk, error) {
	d := &disk{image: filepath.Join(dir, name+".img"), mount: filepath.Join(dir, name+".mnt")}
	f, err := os.Create(d.image)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Truncate(size), f.Close()); err != nil {
		return nil, err
	}
	if err := runTool("mkfs.ext4", "-q", "-F", d.image); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(d.mount, 0o755); err != nil {
		return nil, err
	}
	return d, d.attach()
}

// remountTimeout bounds the wait for another mount namespace to release the disk.
const remountTimeout = 3 * time.Minute

// attach mounts the disk and verifies that the mount is fresh. Any mount namespace created while
// the disk was mounted keeps the old mount alive, still shut down or read-only, until that
// namespace ends.
func (d *disk) attach() error {
	probe := filepath.Join(d.mount, ".writable")
	// There is no notification when a namespace ends.
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := runTool("mount", "-o", "loop", d.image, d.mount); err != nil {
			return err
		}
		err := os.WriteFile(probe, nil, 0o600)
		if err == nil {
			return os.Remove(probe)
		}
		if old := errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EROFS); !old {
			return err
		}
		if time.Since(began) > remountTimeout {
			return fmt.Errorf("cannot remount %s: another mount namespace, such as a container or ip netns exec, still uses it: %w", d.mount, err)
		}
		if err := d.detach(); err != nil {
			return err
		}
	}
}

// detach unmounts. A process that was killed may need a moment to let go of its files.
func (d *disk) detach() (err error) {
	for range 200 {
		if err = runTool("umount", d.mount); err == nil {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

// ioctl numbers and flags of linux/fs.h and ext4: shut down without flushing the journal, as a
// power cut does.
const (
	fsIocShutdown = 0x8004587d // _IOR('X', 125, __u32)
	noLogFlush    = 2
)

// cut simulates a power loss by shutting the file system down without a flush. All threads that use
// it must be stopped, because a concurrent sync could falsely report success.
func (d *disk) cut() error {
	f, err := os.Open(d.mount)
	if err != nil {
		return err
	}
	defer f.Close()
	flags := uint32(noLogFlush)
	if _, _, e := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), fsIocShutdown, uintptr(unsafe.Pointer(&flags))); e != 0 {
		return fmt.Errorf("shut down file system %s: %w", d.mount, e)
	}
	return nil
}

// abort makes the file system read-only, as the kernel does after an error of the device.
func (d *disk) abort() error { return runTool("mount", "-o", "remount,abort", d.mount) }

// remove unmounts the disk and deletes its image.
func (d *disk) remove() error { return errors.Join(d.detach(), os.Remove(d.image)) }

// runTool runs an external program.
func runTool(args ...string) error {
	var out bytes.Buffer
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(out.String()))
	}
	return nil
}

// missingTool returns a message naming the first tool that is not installed, or "".
func missingTool(tools ...string) string {
	for _, t := range tools {
		if _, err := exec.LookPath(t); err != nil {
			return t + " is not installed"
		}
	}
	return ""
}

// rootSkipReason returns a skip reason unless the process runs as root.
func rootSkipReason() string {
	if os.Geteuid() != 0 {
		return "requires root"
	}
	return ""
}

// diskSkipReason returns why this machine cannot simulate power losses, or "". It probes only once.
var diskSkipReason = sync.OnceValue(func() string {
	if why := rootSkipReason(); why != "" {
		return why
	}
	if why := missingTool("mkfs.ext4", "mount", "umount"); why != "" {
		return why
	}
	dir, err := os.MkdirTemp("", "rtdisk")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = os.RemoveAll(dir) }()
	d, err := newDisk(dir, "probe", 16<<20)
	if err != nil {
		return "cannot mount ext4 on a loop device: " + err.Error()
	}
	err = d.cut()
	if err = errors.Join(err, d.remove()); err != nil {
		return "cannot simulate a power loss with FS_IOC_SHUTDOWN: " + err.Error()
	}
	return ""
})
