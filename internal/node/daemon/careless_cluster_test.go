//go:build integration

package daemon

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
	"repld/test/support/memnet"
)

// simSettings are the parts of a configuration file that the operator gets wrong.
type simSettings struct {
	peers     string // one letter for each node; w is a witness
	token     string // "private", "raft", or the name of a shared folder
	automatic bool
}

// simCluster runs nodes from configuration files, with disks and network in memory.
type simCluster struct {
	t     *testing.T
	dir   string // configuration files and shared token folders
	hosts []*simHost
	group string    // "" for the default
	store *simStore // replaces the URL of archive and ship
	net   *memnet.Network
}

type simHost struct {
	name     string
	cluster  string // "" for shop
	settings simSettings
	extra    string // more lines of the configuration file
	disk     *crashmem.FS
	realDir  string      // a data directory on the real disk, used instead of disk
	process  *simProcess // nil while it is down
}

type simProcess struct {
	node       groupMember
	admin      *admin.Client
	peers      *memnet.Endpoint // closed when the process is killed
	clients    *memnet.Listener
	shutdown   func()       // as after SIGTERM
	closeToken func() error // may be nil
	errorLog   simLog
}

// simLog collects log lines.
type simLog struct {
	mu   sync.Mutex
	text []byte
}

func (l *simLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, line...)
	return len(line), nil
}

func (l *simLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}

func simAddr(name rune) string { return fmt.Sprintf("127.0.0.1:%d", 7000+name) }

const simLatency = 200 * time.Microsecond

func newSimNetwork() *memnet.Network {
	return memnet.NewNetwork(memnet.Options{
		Latency: func(_, _ string) time.Duration { return simLatency },
		Kind:    func(string) string { return "tcp" },
		Refused: &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED},
	})
}

func simPipe() (a, b *memnet.Conn) {
	delay := func(int) time.Duration { return simLatency }
	addr := memnet.Addr{Kind: "tcp", Name: "127.0.0.1:1"}
	return memnet.Pipe(addr, addr, delay, delay)
}

func simConnect(l *memnet.Listener) (net.Conn, error) {
	near, far := simPipe()
	if !l.Offer(far) {
		return nil, syscall.ECONNREFUSED
	}
	return near, nil
}

func (c *simCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *simCluster) configFile(h *simHost) string {
	s := h.settings
	text := fmt.Sprintf("cluster: %s\nnode: %s\ndata: /data\ninsecure: true\ndisk: {reserve: 0}\n"+
		"wal: {segment_size: 1MiB}\nstate: {cache: 4MiB, memtable: 1MiB}\n%s", cmp.Or(h.cluster, "shop"), h.name, h.extra)
	if h.name == "w" {
		text += "role: witness\n"
	}
	if s.peers != "" {
		text += "peers:\n"
	}
	for _, p := range s.peers {
		role := config.RoleData
		if p == 'w' {
			role = config.RoleWitness
		}
		text += fmt.Sprintf("  - {name: %c, addr: %q, role: %s}\n", p, simAddr(p), role)
	}
	if s.automatic {
		text += "failover: {mode: automatic}\n"
	}
	switch s.token {
	case "private":
		text += "token: {store: file}\n"
	case "raft":
		text += "token: {store: raft}\n"
	default:
		folder := filepath.Join(c.dir, s.token)
		c.must(os.MkdirAll(folder, 0o700))
		text += fmt.Sprintf("token: {store: file, path: %q, shared: true}\n", folder)
	}
	path := filepath.Join(c.dir, h.name+".yml")
	c.must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// start starts a host that is down. A refused start is a valid outcome and leaves it down.
func (c *simCluster) start(h *simHost) {
	if h.process != nil {
		return
	}
	settings, err := config.Load(config.LoadOptions{File: c.configFile(h)})
	if err != nil {
		c.t.Logf("%s does not start: %v", h.name, err)
		return
	}
	addr := memnet.Addr{Kind: "tcp", Name: settings.Listen}
	p := &simProcess{peers: c.net.Attach(simAddr(rune(h.name[0]))), clients: memnet.Listen(addr)}
	logger := slog.New(slog.NewTextHandler(&p.errorLog, &slog.HandlerOptions{Level: slog.LevelError}))
	if os.Getenv("CARELESS_LOG") != "" {
		logger = slog.New(slog.NewMultiHandler(logger.Handler(), slog.NewTextHandler(c.t.Output(), nil)))
	}
	o, err := nodeOptions(settings, logger)
	c.must(err)
	o.FS, o.Group, p.closeToken = h.disk, cmp.Or(c.group, o.Group), o.CloseToken
	if h.realDir != "" {
		o.FS, o.Dir = vfs.Default, h.realDir
	}
	if o.Archive.Enabled() {
		o.Archive.Store = c.storeOf(p)
	}
	if o.Ship.Enabled() {
		o.Ship.Store = c.storeOf(p)
	}
	o.Dial = p.peers.Dial
	if o.Listen != nil {
		o.Listen = p.peers.Listen
	}
	var data *node.Node
	if p.node, data, err = openNode(settings, o); err != nil {
		c.t.Logf("%s does not start: %v", h.name, err)
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	socket, server := memnet.Listen(addr), &http.Server{Handler: p.node.AdminHandler()}
	p.admin = admin.NewClientDial(h.name, func(context.Context) (net.Conn, error) { return simConnect(socket) })
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(socket) })
	running.Go(func() {
		if err := p.node.Run(ctx); err != nil && ctx.Err() == nil {
			c.t.Logf("%s exits: %v", h.name, err)
		}
		_ = server.Close()
	})
	if data != nil {
		running.Go(func() { _ = data.ServeClients(p.clients, false) })
	}
	p.shutdown = func() {
		cancel()
		p.admin.Close()
		running.Wait()
	}
	<-p.node.Ready()
	h.process = p
}

// silence holds back a host's peer traffic. To its peers it looks paused; clients still reach it.
func (c *simCluster) silence(h *simHost, on bool) {
	if h.process != nil {
		bubble.Settle()
		h.process.peers.Silence(on)
	}
}

// kill is a power failure: the disk keeps only what was synced.
func (c *simCluster) kill(h *simHost) {
	if p := h.process; p != nil {
		bubble.Settle()
		p.peers.Close()
		h.disk, h.process = h.copyDisk(), nil
		if p.closeToken != nil {
			_ = p.closeToken() // a killed process writes no token
		}
		p.shutdown()
	}
}

// stop is a planned stop. It returns the errors that the process has logged.
func (c *simCluster) stop(h *simHost) string {
	p := h.process
	if p == nil {
		return ""
	}
	p.shutdown()
	c.kill(h)
	return p.errorLog.String()
}

func (h *simHost) copyDisk() *crashmem.FS { return h.disk.CrashClone(vfs.CrashCloneCfg{}) }

func (h *simHost) status() admin.NodeStatus {
	if h.process != nil {
		if s, err := h.process.admin.Status(context.Background(), true); err == nil {
			return s.Nodes[0]
		}
	}
	return admin.NodeStatus{}
}

// command sends one inline command and returns the first line of the reply, "" if there is none.
func (h *simHost) command(line string) string {
	conn, err := simConnect(h.process.clients)
	if err != nil {
		return ""
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(300 * time.Millisecond))
	_, _ = fmt.Fprintf(conn, "%s\r\n", line)
	reply, _ := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(reply)
}
