//go:build integration

package crash

import (
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// waiter is a client that waits for a job at an active which loses its role.
type waiter struct {
	answer chan error // the outcome; nil if it got a job
}

// wait blocks a client on h's empty job list. If the job arrives first, the client takes it without
// blocking, which is equivalent.
func wait(h *host) (*waiter, error) {
	conn, err := h.dial()
	if err != nil {
		return nil, err
	}
	w := &waiter{answer: make(chan error, 1)}
	go func() {
		_, err := takeJob(conn)
		w.answer <- err
	}()
	return w, nil
}

// checkClosed checks that the waiter got neither a job nor an error reply. An error reply
// permanently stops the workers of some job queues.
func (w *waiter) checkClosed() error {
	if err := <-w.answer; !errors.Is(err, io.EOF) {
		return fmt.Errorf("a client that waited for a job was told %v, not just left", err)
	}
	return nil
}

// divergedCoverage tallies the records that a node has quarantined.
func divergedCoverage(fs vfs.FS) (*logCoverage, error) {
	x := &logCoverage{}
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
