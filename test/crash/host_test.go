//go:build integration

package crash

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/test/support/groupopts"
	"repld/test/support/memnet"
	"repld/test/support/respclient"
)

// waitTimeout bounds the wait for something that must happen.
const waitTimeout = 30 * time.Second

// host is a node with its disk and network endpoint.
type host struct {
	name    string
	fs      vfs.FS
	peers   []string // names of the others
	k       int      // sync k
	tune    func(*node.Options)
	net     *memnet.Network
	node    *node.Node
	cancel  context.CancelFunc
	ended   chan struct{} // closed once Run returned
	result  error         // returned by Run
	clients *memnet.Network
	client  *respclient.Conn
}

func (h *host) options() node.Options {
	o := node.Options{Options: groupopts.New("shop", h.name, "data")}
	o.FS, o.StandbyReads, o.Sync.K, o.Limits.Stall = h.fs, true, h.k, time.Second
	o.WAL.SegmentSize, o.WAL.Retain, o.WAL.TrimEvery = 16<<10, 48<<10, 10*time.Millisecond
	o.State.Memtable, o.State.Cache = 64<<10, 1<<20
	o.Heartbeat.Interval, o.Heartbeat.Epochs = 20*time.Millisecond, 20*time.Millisecond
	if os.Getenv("CRASHLIFE_LOG") != "" {
		o.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	for _, p := range h.peers {
		o.Peers = append(o.Peers, group.Peer{Name: p, Addr: p})
	}
	if len(h.peers) > 0 {
		port := h.net.Attach(h.name)
		o.Listen, o.Dial = port.Listen, port.Dial
	}
	if h.tune != nil {
		h.tune(&o)
	}
	return o
}

// open opens the node without running it.
func (h *host) open() (err error) {
	h.node, err = node.Open(h.options())
	return err
}

// run runs the opened node and connects a client to it.
func (h *host) run() error {
	ctx, cancel := context.WithCancel(context.Background())
	h.cancel, h.ended = cancel, make(chan struct{})
	n := h.node
	go func() {
		h.result = n.Run(ctx)
		close(h.ended)
	}()
	<-n.Ready()
	h.clients = memnet.NewNetwork(memnet.Options{})
	l, err := h.clients.Attach("service").Listen()
	if err != nil {
		return err
	}
	go func() {
		defer l.Close()
		_ = n.ServeClients(l, false)
	}()
	return h.connect()
}

// dial connects to the node's port for clients.
func (h *host) dial() (*respclient.Conn, error) {
	conn, err := h.clients.Attach("client").Dial(context.Background(), "service")
	if err != nil {
		return nil, err
	}
	return respclient.New(conn, waitTimeout), nil
}

// connect gives the host a new client.
func (h *host) connect() error {
	conn, err := h.dial()
	if err != nil {
		return err
	}
	h.client = conn
	return nil
}

// reconnect replaces the client with a new one.
func (h *host) reconnect() error {
	_ = h.client.Close()
	return h.connect()
}

func (h *host) start() error {
	if err := h.open(); err != nil {
		return err
	}
	return h.run()
}

// stop shuts the node down cleanly.
func (h *host) stop() error {
	if h.cancel == nil {
		return nil
	}
	h.cancel()
	h.cancel = nil
	if h.client != nil {
		_ = h.client.Close()
	}
	<-h.ended
	return h.result
}

func (h *host) status() admin.NodeStatus {
	return h.node.Status(context.Background(), true).Nodes[0]
}

// waitActive waits until the node is the active.
func (h *host) waitActive() error {
	return h.until(func() error {
		if s := h.status(); s.Role != admin.RoleActive {
			if slices.ContainsFunc(s.Alarms, func(a string) bool { return strings.Contains(a, "could not take over") }) {
				return fmt.Errorf("%w: node %s is %s in epoch %d: %v", errFinal, h.name, s.Role, s.Epoch, s.Alarms)
			}
			return fmt.Errorf("node %s is %s in epoch %d: %v", h.name, s.Role, s.Epoch, s.Alarms)
		}
		// Probe with a write: the role changes just before writes are accepted.
		_, err := h.client.Do("DEL", "no such key")
		return err
	})
}

func (h *host) promote(req admin.PromoteRequest) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	_, err := h.node.Promote(ctx, req)
	return err
}

// post sends a request to the node's admin API.
func (h *host) post(path string, req any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	w := httptest.NewRecorder()
	h.node.AdminHandler().ServeHTTP(w, httptest.NewRequest("POST", path, bytes.NewReader(body)))
	for lines := json.NewDecoder(w.Body); ; {
		var e admin.Event
		if err := lines.Decode(&e); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if e.Error != "" {
			return errors.New(e.Error)
		}
		if e.Done {
			return nil
		}
	}
}

// until waits for the condition, unless the node ends.
func (h *host) until(holds func() error) error {
	return until(func() error {
		select {
		case <-h.ended:
			return nil
		default:
			return holds()
		}
	})
}

// until waits for the condition.
func until(holds func() error) error {
	pause := time.NewTicker(time.Millisecond)
	defer pause.Stop()
	for end := time.Now().Add(waitTimeout); ; <-pause.C {
		err := holds()
		if err == nil || time.Now().After(end) || errors.Is(err, errFinal) {
			return err
		}
	}
}

// errFinal marks a failure that further waiting cannot fix.
var errFinal = errors.New("final")
