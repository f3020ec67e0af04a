package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"time"

	"repld/internal/base/unixsocket"
	"repld/internal/group"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
	"repld/internal/operate/settings"
	"repld/test/support/groupopts"
)

// inProcess runs a node in this process, on real files and sockets.
type inProcess struct {
	node   *Node
	cancel context.CancelFunc
	done   chan error
}

func (p *inProcess) Launch() error {
	if p.Alive() {
		return errors.New("it runs already")
	}
	n := p.node
	out, err := os.OpenFile(n.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	o := n.options()
	if n.c.secure() {
		if o.TLS, err = certs.Load(certs.Options{Files: n.tls(), Cluster: n.c.Spec.name(), Node: n.Name}); err != nil {
			return errors.Join(err, out.Close())
		}
	}
	o.Logger = slog.New(slog.NewTextHandler(out, nil))
	x, err := node.Open(o)
	if err != nil {
		return err
	}
	clients, err := unixsocket.Listen(n.Socket, 0o660)
	if err != nil {
		return errors.Join(err, x.Close())
	}
	adm, err := admin.Listen(n.AdminSocket(), 0o600)
	if err != nil {
		return errors.Join(err, clients.Close(), x.Close())
	}
	var tcp []net.Listener
	for _, addr := range []string{n.TCP, n.SentinelAddr} {
		if addr == "" {
			continue
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return errors.Join(err, adm.Close(), clients.Close(), x.Close())
		}
		tcp = append(tcp, l)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	p.cancel, p.done = cancel, done
	web := &http.Server{Handler: x.AdminHandler()}
	go func() { _ = web.Serve(adm) }()
	go func() { _ = x.ServeClients(clients, false) }()
	if len(tcp) == 2 {
		go func() { _ = x.ServeClients(tcp[0], false) }()
		go func() { _ = x.ServeSentinel(tcp[1]) }()
	}
	go func() {
		err := x.Run(ctx)
		done <- errors.Join(err, web.Close(), out.Close())
		close(done)
	}()
	return nil
}

func (n *Node) options() node.Options {
	s := n.c.Spec
	o := node.Options{
		Options: groupopts.New(s.name(), n.Name, n.Dir),
		Listen:  func() (net.Listener, error) { return net.Listen("tcp", n.Addr) },
	}
	o.StandbyReads, o.ApplyDelay, o.Sync.K = s.StandbyReads, n.spec.Delay, s.K
	o.WAL.SegmentSize = cmp.Or(settings.Size(s.Segment), o.WAL.SegmentSize)
	o.WAL.Retain = cmp.Or(settings.Size(s.Retain), o.WAL.Retain)
	o.Limits.CommitTimeout, o.Limits.Stall = cmp.Or(s.Commit, o.Limits.CommitTimeout), cmp.Or(s.Stall, o.Limits.Stall)
	o.Client.RedisVersion = s.RedisVersion
	o.Forward, o.Client.ForwardWait = s.Forward, time.Minute
	if s.Sentinel {
		o.AdvertisedAddr, o.Sentinel.Announce = n.TCP, n.SentinelAddr
	}
	if n.spec.Delay > 0 {
		o.Mode = settings.ModeLagged
	}
	for _, p := range n.c.Others(n.Name) {
		o.Peers = append(o.Peers, group.Peer{Name: p.Name, Addr: p.Addr})
	}
	return o
}

func (p *inProcess) Stop() error {
	if !p.Alive() {
		return errors.New("it does not run")
	}
	p.cancel()
	err := <-p.done
	p.done = nil
	return err
}

func (p *inProcess) Alive() bool {
	if p.done == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}
