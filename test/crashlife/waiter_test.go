//go:build integration

package crashlife

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// waiter is a client that waits for a job at an active which loses its role.
type waiter struct {
	answer chan error // what it was told; nil: it got a job
}

// wait has a client wait at h, where no job is left. One that comes too late to wait takes the job when it comes, which is as good.
func wait(h *host) (*waiter, error) {
	conn, err := h.clients.dial("service")
	if err != nil {
		return nil, err
	}
	w := &waiter{answer: make(chan error, 1)}
	go func() {
		_, err := work(newClient(conn))
		w.answer <- err
	}()
	return w, nil
}

// closed holds that the waiter was given nothing, and told nothing: an error reply would end the workers of some queues for good.
func (w *waiter) closed() error {
	if err := <-w.answer; !errors.Is(err, io.EOF) {
		return fmt.Errorf("a client that waited for a job was told %v, not just left", err)
	}
	return nil
}

// cutAway is what the records did that a node has set aside.
func cutAway(fs vfs.FS) (*rare, error) {
	x := &rare{}
	const dir = "data/groups/default/diverged"
	all, err := wal.ListDiverged(fs, dir)
	for _, d := range all {
		r, openErr := wal.OpenDiverged(fs, d.Path)
		if openErr != nil {
			return nil, openErr
		}
		for {
			f, nextErr := r.Next()
			if errors.Is(nextErr, io.EOF) {
				break
			}
			if nextErr == nil {
				nextErr = f.Each(func(r wal.Record) error {
					x.add(r)
					return nil
				})
			}
			if nextErr != nil {
				return nil, errors.Join(nextErr, r.Close())
			}
		}
		err = errors.Join(err, r.Close())
	}
	return x, err
}
