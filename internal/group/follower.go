package group

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"repld/internal/base/chanmutex"
	"repld/internal/group/peers"
	"repld/replicate"
	"repld/snapshot"
	"repld/wal"
)

// follower replicates the log from the holder of the epoch. One goroutine runs the receiver, and
// other goroutines change the target. The reply to a fence request waits for the follower: after
// stop returns, no frame of an older epoch is appended or acknowledged (R3).
type follower struct {
	self        string
	group       string
	mesh        *replicate.Mesh
	receiver    *replicate.Receiver
	onStreamEnd func(error) // called when a stream ends
	// beforeStream, if not nil, runs before each stream and is canceled like one. See
	// archiving.Seeder.
	beforeStream func(ctx context.Context, target string) error
	logger       *slog.Logger

	wake chan struct{} // capacity 1: the target changed, or its session came up

	// appending is held while frames from the archive are appended. Like a stream, that delays the
	// reply to a fence request and this node's own fence.
	appending chanmutex.Mutex

	mu struct {
		sync.Mutex
		target string             // node to follow; "" for none
		held   bool               // replication is suspended
		pauses int                // calls of pause that have not been resumed
		cancel context.CancelFunc // cancels the running stream
		idle   chan struct{}      // closed while no stream runs
		old    chan struct{}      // the idle channel of the most recently canceled stream
	}
}

// Backoff between attempts to open a stream.
const (
	minFollowWait = 20 * time.Millisecond
	maxFollowWait = time.Second
)

func newFollower(self, group string, mesh *replicate.Mesh, r *replicate.Receiver, onStreamEnd func(error), logger *slog.Logger) *follower {
	f := &follower{self: self, group: group, mesh: mesh, receiver: r, onStreamEnd: onStreamEnd, logger: logger, wake: make(chan struct{}, 1), appending: chanmutex.New()}
	f.mu.idle = make(chan struct{})
	close(f.mu.idle)
	return f
}

// follow sets the node to replicate from and cancels a stream from any other node. An empty name or
// this node's own name stops replication.
func (f *follower) follow(node string) {
	if node == f.self {
		node = ""
	}
	f.mu.Lock()
	if f.mu.target != node {
		f.mu.target = node
		if f.mu.cancel != nil {
			f.mu.cancel()
			f.mu.old = f.mu.idle
		}
	}
	f.mu.Unlock()
	f.kick()
}

// restart cancels the running stream. A new one starts immediately.
func (f *follower) restart() {
	f.mu.Lock()
	if f.mu.cancel != nil {
		f.mu.cancel()
		f.mu.old = f.mu.idle
	}
	f.mu.Unlock()
	f.kick()
}

// SetSuspended suspends or resumes replication. Suspending cancels the running stream.
func (f *follower) SetSuspended(on bool) {
	f.mu.Lock()
	changed := f.mu.held != on
	f.mu.held = on
	if changed && on && f.mu.cancel != nil {
		f.mu.cancel()
		f.mu.old = f.mu.idle
	}
	f.mu.Unlock()
	if changed {
		f.kick()
	}
}

// pause ends the running stream and starts no other until resume is called, which the caller must
// do even after an error.
func (f *follower) pause(ctx context.Context) (resume func(), err error) {
	count := func(n int) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.mu.pauses += n
	}
	count(1)
	f.restart()
	return func() { count(-1); f.kick() }, f.waitStopped(ctx)
}

func (f *follower) kick() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// stop ends replication and waits until the stream no longer accesses the log.
func (f *follower) stop(ctx context.Context) error {
	f.follow("")
	return f.waitStopped(ctx)
}

// waitStopped waits until the most recently canceled stream has ended, and any append of archived
// frames with it.
func (f *follower) waitStopped(ctx context.Context) error {
	f.appending.Lock()
	f.mu.Lock()
	old := f.mu.old
	f.mu.Unlock()
	f.appending.Unlock()
	if old == nil {
		return nil
	}
	select {
	case <-old:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (f *follower) Target() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.target
}

// run follows until ctx ends.
func (f *follower) run(ctx context.Context) error {
	wait := minFollowWait
	var last string
	for ctx.Err() == nil {
		target, err := f.streamOnce(ctx)
		switch {
		case target == "" || target != last:
			wait = minFollowWait
		case err != nil && !errors.Is(err, replicate.ErrNotConnected):
			f.logger.Info("log stream ended", "source", target, "error", err)
		}
		last = target
		if target != "" && err == nil {
			wait = minFollowWait
		}
		wake := f.wake
		if errors.Is(err, snapshot.ErrNoSpace) {
			wait, wake = maxFollowWait, nil // only time can help
		}
		retry := time.NewTimer(wait)
		if target == "" {
			retry.Stop() // nothing to do until woken
		}
		select {
		case <-wake:
			wait = minFollowWait
		case <-retry.C:
			wait = min(2*wait, maxFollowWait)
		case <-ctx.Done():
		}
		retry.Stop()
	}
	return nil
}

// streamOnce replicates from the target until the stream ends.
func (f *follower) streamOnce(ctx context.Context) (target string, err error) {
	f.mu.Lock()
	target = f.mu.target
	if target == "" || f.mu.held || f.mu.pauses > 0 {
		f.mu.Unlock()
		return "", nil
	}
	ctx, cancel := context.WithCancel(ctx)
	idle := make(chan struct{})
	f.mu.cancel, f.mu.idle = cancel, idle
	f.mu.Unlock()
	defer func() {
		f.mu.Lock()
		f.mu.cancel = nil
		f.mu.Unlock()
		cancel()
		close(idle)
	}()
	if f.beforeStream != nil {
		if err := f.beforeStream(ctx, target); err != nil {
			return target, err
		}
	}
	stream, err := f.mesh.Open(ctx, target, peers.StreamLog, f.group)
	if err != nil {
		return target, err
	}
	defer stream.Close()
	started := time.Now()
	err = f.receiver.Run(ctx, stream, target, replicate.Follow, wal.Position{})
	if ctx.Err() == nil {
		f.onStreamEnd(err)
	}
	if time.Since(started) > maxFollowWait {
		err = nil // the stream ran for a while, so reset the backoff
	}
	return target, err
}
