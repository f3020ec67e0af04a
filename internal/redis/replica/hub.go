package replica

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/feed"
	"repld/internal/redis/resp"
	"repld/wal"
)

// Source is the state that replicas follow, and its log.
type Source interface {
	feed.Source
	// Whole returns a view in which nothing has expired, because a replica removes a key when it is told to; or why reads are not served now.
	Whole() (View, error)
	// Leads says why no replica may begin to follow.
	Leads() error
}

// View is a backend.View that knows more of its state.
type View interface {
	backend.View
	Position() (wal.Position, error)
	FieldsExpire() (bool, error)
	Expiring(stop func() error) ([kv.Databases]kv.Expiring, error)
}

// state is one committed state.
type state struct {
	View
	at wal.Position
}

func pin(source Source) (s state, err error) {
	if s.View, err = source.Whole(); err != nil {
		return s, err
	}
	if err = s.Pin(); err == nil {
		s.at, err = s.Position()
	}
	if err != nil {
		return state{}, errors.Join(err, s.Close())
	}
	return s, nil
}

// Hub has the replicas of a node.
type Hub struct {
	Source Source // nil: there is no log to follow
	Logger *slog.Logger
	Syncs  atomic.Uint64 // links that were begun

	mu    sync.Mutex
	links []*link
}

// maxLinks is how many replicas a node serves at a time: each reads the log and pins states by itself.
const maxLinks = 8

// Serve has a replica follow until ctx or its link ends, and closes the connection. A refusal is an error, and leaves the connection as it was.
func (h *Hub) Serve(ctx context.Context, conn net.Conn, w Wish) error {
	if h.Source == nil {
		return resp.Errorf("ERR", "this server has no log")
	}
	if err := h.Source.Leads(); err != nil && !w.FileOnly {
		return err
	}
	l := &link{Wish: w, id: newID(), source: h.Source, conn: conn, out: newWire(conn), loaded: make(chan struct{})}
	if !h.enter(l) {
		return resp.Errorf("ERR", "%d replicas follow this node already: follow one of them, or a standby", maxLinks)
	}
	defer h.leave(l)
	var err error
	if l.holds, err = pin(h.Source); err != nil {
		return err
	}
	l.log.to, l.log.touched = l.holds.at, newTouched()
	h.Syncs.Add(1)
	h.Logger.Info("full sync to a Redis replica started", "addr", w.Addr, "lsn", l.holds.at.LSN, "follows", !w.FileOnly)
	_ = conn.SetDeadline(time.Time{}) // those of a client
	err = l.run(ctx)
	h.Logger.Info("Redis replica disconnected", "addr", w.Addr, "reason", errors.Join(err, l.holds.Close()))
	return nil
}

func (h *Hub) enter(l *link) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.links) == maxLinks {
		return false
	}
	h.links = append(h.links, l)
	return true
}

func (h *Hub) leave(l *link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.links = slices.DeleteFunc(h.links, func(other *link) bool { return other == l })
}

// Status is how far a replica is.
type Status struct {
	Addr string
	LSN  wal.LSN // of the newest state that it has acknowledged; 0: none yet
}

// List describes the replicas, the oldest link first.
func (h *Hub) List() (list []Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.links {
		list = append(list, Status{l.Addr, l.acked(0)})
	}
	return list
}

// ErrNoLink says that a replica does not follow this node.
var ErrNoLink = errors.New("it is not a replica of this node")

// Drain waits until a replica, named by its master_replid, holds all that is visible now.
func (h *Hub) Drain(ctx context.Context, id string) error {
	_, visible := h.Source.Changes()
	tick := time.NewTicker(stepEvery)
	defer tick.Stop()
	for {
		l := h.find(id)
		if l == nil {
			return ErrNoLink
		}
		if l.acked(0) >= visible.LSN {
			return nil
		}
		l.asked.Store(true)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("it holds LSN %d of %d: %w", l.acked(0), visible.LSN, context.Cause(ctx))
		}
	}
}

func (h *Hub) find(id string) *link {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.IndexFunc(h.links, func(l *link) bool { return l.id == id }); i >= 0 {
		return h.links[i]
	}
	return nil
}

// newID is 40 random hex digits.
func newID() string {
	var b [20]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}
