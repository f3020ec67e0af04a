// Package loopdisk provides small file systems that a test can fill, unmount or cut off from power.
// It needs Linux and root.
package loopdisk

import (
	"bytes"
	"context"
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

	"repld/test/support/cluster/harness"
)

// Disk is an ext4 image on a loop device that can simulate a power loss.
type Disk struct {
	image string
	Mount string // the mount point
}

// New makes a file system and mounts it.
func New(dir, name string, size int64) (*Disk, error) {
	d := &Disk{image: filepath.Join(dir, name+".img"), Mount: filepath.Join(dir, name+".mnt")}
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
	if err := os.MkdirAll(d.Mount, 0o755); err != nil {
		return nil, err
	}
	return d, d.Attach()
}

// remountTimeout bounds the wait for another mount namespace to release the disk.
const remountTimeout = 3 * time.Minute

// Attach mounts the disk and verifies that the mount is fresh. Any mount namespace created while
// the disk was mounted keeps the old mount alive, still shut down or read-only, until that
// namespace ends.
func (d *Disk) Attach() error {
	probe := filepath.Join(d.Mount, ".writable")
	// There is no notification when a namespace ends.
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := runTool("mount", "-o", "loop", d.image, d.Mount); err != nil {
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
			return fmt.Errorf("cannot remount %s: another mount namespace, such as a container or ip netns exec, still uses it: %w",
				d.Mount, err)
		}
		if err := d.Detach(); err != nil {
			return err
		}
	}
}

// Detach unmounts. A process that was killed may need a moment to let go of its files.
func (d *Disk) Detach() (err error) {
	for range 200 {
		if err = runTool("umount", d.Mount); err == nil {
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

// Cut simulates a power loss by shutting the file system down without a flush. All threads that use
// it must be stopped, because a concurrent sync could falsely report success.
func (d *Disk) Cut() error {
	f, err := os.Open(d.Mount)
	if err != nil {
		return err
	}
	defer f.Close()
	flags := uint32(noLogFlush)
	if _, _, e := syscall.Syscall(syscall.SYS_IOCTL, f.Fd(), fsIocShutdown, uintptr(unsafe.Pointer(&flags))); e != 0 {
		return fmt.Errorf("shut down file system %s: %w", d.Mount, e)
	}
	return nil
}

// FillUntilRemoved takes all available space with a file, as another program would, until a node
// reacts by removing its reserve file. Root can still write a twentieth of the disk. It repeats
// that, because the node first deletes its checkpoints.
func (d *Disk) FillUntilRemoved(ctx context.Context, reserve string) error {
	return harness.Until(ctx, time.Minute, func() error {
		var fs syscall.Statfs_t
		if err := syscall.Statfs(d.Mount, &fs); err != nil {
			return err
		}
		// This follows Statfs, so that the space of the reserve is never taken.
		if _, err := os.Stat(reserve); errors.Is(err, os.ErrNotExist) {
			return nil
		}
		return errors.Join(d.growFiller(int64(fs.Bavail)*int64(fs.Bsize)), fmt.Errorf("%s still exists", reserve))
	})
}

func (d *Disk) growFiller(more int64) error {
	if more == 0 {
		return nil
	}
	if before, err := os.Stat(d.filler()); err == nil {
		more += before.Size()
	}
	return runTool("fallocate", "--length", fmt.Sprint(more), d.filler())
}

// Free returns the space that FillUntilRemoved has taken.
func (d *Disk) Free() error { return os.RemoveAll(d.filler()) }

func (d *Disk) filler() string { return filepath.Join(d.Mount, "filler") }

// Abort makes the file system read-only, as the kernel does after an error of the device.
func (d *Disk) Abort() error { return runTool("mount", "-o", "remount,abort", d.Mount) }

// Remove unmounts the disk and deletes its image.
func (d *Disk) Remove() error { return errors.Join(d.Detach(), os.Remove(d.image)) }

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

// SkipReason returns why this machine cannot simulate power losses, or "". It probes only once.
var SkipReason = sync.OnceValue(func() string {
	if os.Geteuid() != 0 {
		return "requires root"
	}
	for _, tool := range []string{"mkfs.ext4", "mount", "umount", "fallocate"} {
		if _, err := exec.LookPath(tool); err != nil {
			return tool + " is not installed"
		}
	}
	dir, err := os.MkdirTemp("", "rtdisk")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = os.RemoveAll(dir) }()
	d, err := New(dir, "probe", 16<<20)
	if err != nil {
		return "cannot mount ext4 on a loop device: " + err.Error()
	}
	err = d.Cut()
	if err = errors.Join(err, d.Remove()); err != nil {
		return "cannot simulate a power loss with FS_IOC_SHUTDOWN: " + err.Error()
	}
	return ""
})
