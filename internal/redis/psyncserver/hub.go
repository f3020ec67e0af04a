package psyncserver

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/feed"
	"repld/internal/redis/rdb"
	"repld/internal/redis/resp"
	"repld/wal"
)

// Source provides the state and the log that replicas follow.
type Source interface {
	feed.Source
	// UnexpiredView returns a view that ignores expiry, because a replica deletes a key only when
	// its master says so. It returns an error if the node does not serve reads.
	UnexpiredView() (View, error)
	// CheckReplicasAllowed returns an error if the node does not currently accept new replicas.
	CheckReplicasAllowed() error
	// ExportOfActive writes the RDB file that w asks for, from the state of the active.
	ExportOfActive(ctx context.Context, w ReplConf, file io.Writer) error
	// Exported is called for each file with all data, before the client gets its end.
	Exported(rdb.Fingerprint)
}

// View is a backend.View that also reports its log position and expiry statistics.
type View interface {
	backend.View
	Position() (wal.Position, error)
	HasFieldTTLs() (bool, error)
	ExpiryStats(stop func() error) ([kv.Databases]kv.ExpiryStats, error)
}

// pinnedState is a snapshot of the committed state and its log position.
type pinnedState struct {
	View
	at wal.Position
}

func pinState(source Source) (pinnedState, error) {
	v, err := source.UnexpiredView()
	if err != nil {
		return pinnedState{}, err
	}
	return pinView(v)
}

// pinView closes v if it fails.
func pinView(v View) (s pinnedState, err error) {
	s.View = v
	if err = s.Pin(); err == nil {
		s.at, err = s.Position()
	}
	if err != nil {
		return pinnedState{}, errors.Join(err, s.Close())
	}
	return s, nil
}

// Hub manages the Redis replicas of a node.
type Hub struct {
	Source     Source // nil if the server has no log
	Logger     *slog.Logger
	LogLimiter *connlimit.LogLimiter // for refusals, which a replica repeats every second
	Syncs      atomic.Uint64         // number of full syncs started
	// Modules returns the enabled modules. It may be nil.
	Modules func() []*commands.Module

	mu    sync.Mutex
	links []*link
}

// maxLinks limits the concurrent replicas of a node, because each one reads the log and pins
// snapshots separately.
const maxLinks = 8

// Serve replicates to conn until ctx is canceled or the connection fails, and then closes it. If it
// rejects the replica, it returns an error and leaves conn untouched. Otherwise it calls accepted
// before it sends any data.
func (h *Hub) Serve(ctx context.Context, conn net.Conn, w ReplConf, accepted func()) error {
	if h.Source == nil {
		return resp.Errorf("ERR", "this server has no log")
	}
	if err := h.Source.CheckReplicasAllowed(); err != nil && !w.RDBOnly {
		return err
	}
	if h.Modules != nil {
		if err := h.checkModules(ctx, w); err != nil {
			h.LogLimiter.Log("modules", "Redis replica refused", slog.Any("error", err))
			return err
		}
	}
	l := &link{ReplConf: w, id: newID(), source: h.Source, conn: conn, loaded: make(chan struct{})}
	l.out = newCommandWriter(bufio.NewWriterSize(deadlineWriter{conn}, chunkBytes))
	if !h.addLink(l) {
		connlimit.Client.Reject(h.LogLimiter, "Redis replica refused", conn, connlimit.ErrReplicas)
		return resp.Errorf("ERR", "%d replicas follow this node already: follow one of them, or a standby", maxLinks)
	}
	defer h.removeLink(l)
	if w.FromActive {
		return h.relay(ctx, l, accepted)
	}
	var err error
	if l.sentState, err = pinState(h.Source); err != nil {
		return err
	}
	l.log.to, l.log.touched = l.sentState.at, newChangeSet()
	accepted()
	h.Syncs.Add(1)
	h.Logger.Info("full sync to a Redis replica started", "addr", w.Addr, "lsn", l.sentState.at.LSN, "follows", !w.RDBOnly)
	_ = conn.SetDeadline(time.Time{}) // clear the deadlines of a normal client
	err = l.run(ctx)
	connlimit.Client.CountRejection(err)
	h.Logger.Info("Redis replica disconnected", "addr", w.Addr, "reason", errors.Join(err, l.sentState.Close()))
	return nil
}

func (h *Hub) addLink(l *link) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.links) == maxLinks {
		return false
	}
	h.links = append(h.links, l)
	return true
}

func (h *Hub) removeLink(l *link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.links = slices.DeleteFunc(h.links, func(other *link) bool { return other == l })
}

// Status is the progress of one replica.
type Status struct {
	Addr string
	LSN  wal.LSN // the latest acknowledged LSN; 0 if there is none yet
}

// ReplicaStatuses returns the status of all replicas, oldest connection first.
func (h *Hub) ReplicaStatuses() (list []Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.links {
		list = append(list, Status{l.Addr, l.recordAck(0)})
	}
	return list
}

// ErrNoLink is returned for a server that is not replicating from this node.
var ErrNoLink = errors.New("it is not a replica of this node")

// WaitCaughtUp waits until the replica whose master_replid is id has acknowledged all writes that
// are visible now.
func (h *Hub) WaitCaughtUp(ctx context.Context, id string) error {
	_, visible := h.Source.Changes()
	tick := time.NewTicker(deltaInterval)
	defer tick.Stop()
	for {
		l := h.find(id)
		if l == nil {
			return ErrNoLink
		}
		if l.recordAck(0) >= visible.LSN {
			return nil
		}
		l.ackRequested.Store(true)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("it holds LSN %d of %d: %w", l.recordAck(0), visible.LSN, context.Cause(ctx))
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

// newID returns 40 random hexadecimal digits.
func newID() string {
	var b [20]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}
