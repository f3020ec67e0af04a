package cluster

import (
	"fmt"
	"strings"

	"repld/test/support/cluster/harness"
)

// specProcess is a process whose configuration is written from the Spec at each start, so that a
// test may change either in between.
type specProcess struct {
	*harness.Node
	config func() string
}

func (p specProcess) Launch() error {
	if err := p.WriteConfig(p.config()); err != nil {
		return err
	}
	return p.Node.Launch()
}

// config returns the content of the node's configuration file.
func (n *Node) config() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	s := n.c.Spec
	line("cluster: test")
	line("node: %s", n.Name)
	line("data: %s", n.Dir)
	if s.ExtraConfig != nil {
		line("%s", s.ExtraConfig(n))
	}
	if n.Listen != "" {
		line("listen: %q", n.Listen)
	}
	if n.join != nil {
		return b.String() + n.joinConfig()
	}
	if len(s.Nodes) > 1 {
		if f := n.tls(); n.c.secure() {
			line("tls: {ca: %s, cert: %s, key: %s}", f.CA, f.Cert, f.Key)
		} else {
			line("insecure: true")
		}
		line("peers:")
		for _, o := range n.c.Nodes()[:len(s.Nodes)] {
			role := "data"
			if o.spec.Witness {
				role = "witness"
			}
			line("  - {name: %s, addr: %q, role: %s}", o.Name, o.Addr, role)
		}
		if s.Shrink > 0 {
			line("sync: {k: %d, policy: shrink, shrink_after: %s}", s.K, s.Shrink)
		} else {
			line("sync: {k: %d}", s.K)
		}
	}
	switch {
	case s.Token != "":
		line("token: %s", s.Token)
	case s.Automatic:
		line("token: {path: %s, shared: true}", n.c.tokenDir())
	}
	if s.Automatic {
		line("failover:\n  mode: automatic\n%s", s.Failover)
		if s.Suspect > 0 {
			line("heartbeat: {suspect: %s}", s.Suspect)
		}
	}
	if n.spec.Delay > 0 {
		line("mode: lagged")
		line("apply_delay: %s", n.spec.Delay)
	}
	if n.spec.Witness {
		line("role: witness")
		if s.Sentinel {
			n.sentinelConfig(line)
		}
		line("admin: {socket: %s}", n.AdminSocket())
		return b.String()
	}
	line("client:")
	line("  socket: %s", n.Socket)
	line("  standby_reads: %t", s.StandbyReads)
	if s.ForwardListener {
		line("  forward_listen: %q", n.ForwardAddr)
	}
	if s.Forward {
		line("  forward: on")
		line("  forward_wait: 60s")
	}
	if s.Client != "" {
		b.WriteString(s.Client)
	}
	if s.Sentinel {
		line("  tcp: %q", n.TCP)
		n.sentinelConfig(line)
	}
	line("admin: {socket: %s, http: %q}", n.AdminSocket(), n.Web)
	if s.Segment > 0 || s.Retain > 0 {
		line("wal:")
		if s.Segment > 0 {
			line("  segment_size: %d", s.Segment)
		}
		if s.Retain > 0 {
			line("  retain: %d", s.Retain)
		}
	}
	if s.Commit > 0 || s.Stall > 0 {
		line("limits:")
		if s.Commit > 0 {
			line("  commit_timeout: %s", s.Commit)
		}
		if s.Stall > 0 {
			line("  stall: %s", s.Stall)
		}
	}
	return b.String()
}

// sentinelConfig writes the sentinel section of the configuration.
func (n *Node) sentinelConfig(line func(format string, args ...any)) {
	line("sentinel:\n  listen: %q", n.SentinelAddr)
	if cert := n.c.Spec.SentinelTLS; cert != "" {
		line("  tls_cert: %s\n  tls_key: %s", cert, strings.TrimSuffix(cert, ".crt")+".key")
	}
}
