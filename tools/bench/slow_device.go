package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

const (
	slowDeviceBytes = 16 << 30
	slowDeviceByte  = 8 * time.Nanosecond // 125 MB/s
)

// slowDevice models a cloud disk: each request has a delay, any number may be in flight, and they
// share a bandwidth. It is a FUSE file below a loop device, so that servers see ext4 and its page
// cache.
type slowDevice struct {
	fs.Inode
	backing *os.File
	delay   atomic.Int64 // ns; 0 also lifts the bandwidth
	bytes   atomic.Int64
	undo    []func() error

	mu   sync.Mutex
	free time.Time // when the transfers so far end
}

// mount creates the disk in dir, and returns its mount point. The caller must call close, also
// after an error.
func (d *slowDevice) mount(dir string) (point string, err error) {
	fuseDir, point := filepath.Join(dir, "fuse"), filepath.Join(dir, "disk")
	if d.backing, err = os.Create(filepath.Join(dir, "backing")); err != nil {
		return "", err
	}
	d.undo = append(d.undo, d.backing.Close)
	if err := errors.Join(d.backing.Truncate(slowDeviceBytes), os.Mkdir(fuseDir, 0o700), os.Mkdir(point, 0o700)); err != nil {
		return "", err
	}
	root := new(fs.Inode)
	server, err := fs.Mount(fuseDir, root, &fs.Options{
		AttrTimeout: new(time.Hour),
		OnAdd: func(ctx context.Context) {
			root.AddChild("image", root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, DisableXAttrs: true, MaxBackground: 1024, MaxWrite: 1 << 20,
			ExtraCapabilities: fuse.CAP_ASYNC_DIO, DisableSplice: true,
		},
	})
	if err != nil {
		return "", err
	}
	d.undo = append(d.undo, server.Unmount)
	loop, err := toolOutput("losetup", "--find", "--show", "--direct-io=on", filepath.Join(fuseDir, "image"))
	if err != nil {
		return "", err
	}
	d.undoWith("losetup", "--detach", loop)
	if _, err := toolOutput("mkfs.ext4", "-q", "-N", "20000", "-E", "nodiscard,lazy_itable_init=0", loop); err != nil {
		return "", err
	}
	if _, err := toolOutput("mount", "-o", "noatime", loop, point); err != nil {
		return "", err
	}
	d.undoWith("umount", point)
	return point, nil
}

func toolOutput(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func (d *slowDevice) undoWith(name string, args ...string) {
	d.undo = append(d.undo, func() error {
		_, err := toolOutput(name, args...)
		return err
	})
}

func (d *slowDevice) close() (err error) {
	d.delay.Store(0)
	for _, undo := range slices.Backward(d.undo) {
		err = errors.Join(err, undo())
	}
	return err
}

// awaitIdle waits for a period with less than 1 MiB of transfers, but for at most 30 periods.
func (d *slowDevice) awaitIdle(ctx context.Context, period time.Duration) {
	for range 30 {
		before := d.bytes.Load()
		time.Sleep(period)
		if d.bytes.Load()-before < 1<<20 || ctx.Err() != nil {
			return
		}
	}
}

// transfer waits for as long as a request of n bytes takes.
func (d *slowDevice) transfer(n int) {
	d.bytes.Add(int64(n))
	delay := time.Duration(d.delay.Load())
	if delay == 0 {
		return
	}
	d.mu.Lock()
	queued := max(time.Until(d.free), 0) + time.Duration(n)*slowDeviceByte
	d.free = time.Now().Add(queued)
	d.mu.Unlock()
	time.Sleep(queued + delay)
}

var _ interface {
	fs.NodeGetattrer
	fs.NodeOpener
	fs.NodeFsyncer
	fs.NodeReader
	fs.NodeWriter
} = (*slowDevice)(nil)

// Getattr implements fs.NodeGetattrer.
func (*slowDevice) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, slowDeviceBytes
	return 0
}

// Open implements fs.NodeOpener.
func (*slowDevice) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, 0, 0
}

// Fsync implements fs.NodeFsyncer. The modeled disk has no volatile cache.
func (*slowDevice) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return 0 }

// Read implements fs.NodeReader.
func (d *slowDevice) Read(_ context.Context, _ fs.FileHandle, b []byte, offset int64) (fuse.ReadResult, syscall.Errno) {
	d.transfer(len(b))
	n, err := d.backing.ReadAt(b, offset)
	return fuse.ReadResultData(b[:n]), fs.ToErrno(err)
}

// Write implements fs.NodeWriter.
func (d *slowDevice) Write(_ context.Context, _ fs.FileHandle, b []byte, offset int64) (uint32, syscall.Errno) {
	d.transfer(len(b))
	n, err := d.backing.WriteAt(b, offset)
	return uint32(n), fs.ToErrno(err)
}
