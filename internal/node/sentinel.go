package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/group"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/redis/sentinel"
	"repld/internal/redis/server"
)

// SentinelOptions configure the Sentinel API of a node.
type SentinelOptions struct {
	Name     string        // master name for clients; default is the cluster's name
	Announce string        // this node's advertised Sentinel host:port, or ""
	Password server.Secret // required by AUTH; "" disables authentication
	Failover bool          // whether SENTINEL FAILOVER starts a switchover
	Tick     time.Duration // topology polling interval; default set by package sentinel
}

// sentinelView is the view of the group that this node gives Sentinel clients. It uses only what a
// majority has reported within the tracker's window. An active is named only while it reports a
// live lease. A node always knows its own lease, so an isolated active stops naming itself before
// another node can be promoted. After a process pause all reports are outside the window, so no
// active is named until the peers have been queried again (P3).
type sentinelView struct {
	roles peerRoles
	o     *Options
}

// peerRoles provides the last reported roles of all nodes.
type peerRoles interface {
	LocalProfile() peers.Profile
	All() []peers.TimedProfile
	MaxProfileAge() time.Duration
	Changed() <-chan struct{}
}

var _ sentinel.View = sentinelView{}

// Changed implements sentinel.View.
func (v sentinelView) Changed() <-chan struct{} { return v.roles.Changed() }

// Topology implements sentinel.View.
func (v sentinelView) Topology() sentinel.Topology {
	me, others := v.roles.LocalProfile(), v.roles.All()
	p := sentinel.Topology{Voters: len(v.o.OtherNodes()) + 1, ReachableVoters: 1, Epoch: uint64(me.Epoch), Self: sentinelInstance(me, 0, false)}
	present := v.o.PeerNames()
	others = slices.DeleteFunc(slices.Clone(others), func(h peers.TimedProfile) bool { return !slices.Contains(present, h.Node) })
	fresh := []peers.Profile{me}
	for _, h := range others {
		silent := time.Since(h.RequestedAt)
		down := silent > v.roles.MaxProfileAge()
		if h.Sentinel != "" {
			p.Peers = append(p.Peers, sentinelInstance(h.Profile, silent, down))
		}
		if !down {
			p.ReachableVoters++
			fresh = append(fresh, h.Profile)
			p.Epoch = max(p.Epoch, uint64(h.Epoch))
		}
	}
	p.HasQuorum = 2*p.ReachableVoters > p.Voters
	holder := ""
	for _, m := range fresh {
		if uint64(m.Epoch) == p.Epoch && m.Holder != "" {
			holder = m.Holder
		}
		if uint64(m.Epoch) == p.Epoch && m.Open && !m.Lapsed {
			p.Active, p.Writable, p.FailoverBlocker = v.clientInstance(m), true, m.FailoverBlocker
		}
	}
	if !p.Writable && holder != "" {
		p.Active = sentinel.Instance{Node: holder, Addr: v.clientAddr(holder, others), Down: true}
	}
	for _, h := range others {
		if i, ok := v.readableReplica(h, &p); ok {
			p.ReadReplicas = append(p.ReadReplicas, i)
		}
	}
	if i, ok := v.readableReplica(peers.TimedProfile{Profile: me, RequestedAt: time.Now()}, &p); ok {
		p.ReadReplicas = append(p.ReadReplicas, i)
	}
	return p
}

// readableReplica returns the instance for h and reports whether it is a hot standby that serves
// reads. One that is unreachable or in another epoch stays listed as down.
func (v sentinelView) readableReplica(h peers.TimedProfile, p *sentinel.Topology) (sentinel.Instance, bool) {
	i := v.clientInstance(h.Profile)
	i.SinceLastSeen = time.Since(h.RequestedAt)
	i.Down = i.SinceLastSeen > v.roles.MaxProfileAge() || !h.Linked || uint64(h.Epoch) != p.Epoch
	return i, h.Mode == string(settings.ModeHot) && h.Reads && h.Node != p.Active.Node && i.Addr != ""
}

func (v sentinelView) clientInstance(m peers.Profile) sentinel.Instance {
	addr := m.Client
	if addr == "" {
		addr = v.o.ClientAddr(m.Node)
	}
	return sentinel.Instance{Node: m.Node, Addr: tcpAddr(addr), RunID: m.Incarnation, LSN: uint64(m.Durable)}
}

// clientAddr returns the last known client address of an unreachable node.
func (v sentinelView) clientAddr(node string, others []peers.TimedProfile) string {
	for _, h := range others {
		if h.Node == node && h.Client != "" {
			return tcpAddr(h.Client)
		}
	}
	return tcpAddr(v.o.ClientAddr(node))
}

func sentinelInstance(m peers.Profile, silent time.Duration, down bool) sentinel.Instance {
	return sentinel.Instance{Node: m.Node, Addr: m.Sentinel, RunID: m.Incarnation, SinceLastSeen: silent, Down: down}
}

// tcpAddr returns addr if it is a host:port and "" otherwise, because Sentinel clients cannot dial
// a Unix socket.
func tcpAddr(addr string) string {
	if _, port := group.HostPort(addr); port == 0 {
		return ""
	}
	return addr
}

// failoverHandler returns the handler of SENTINEL FAILOVER, a switchover that api forwards to the
// active. It returns nil if the command is disabled.
func (o *SentinelOptions) failoverHandler(node string, api *admin.Server) func(context.Context) error {
	if !o.Failover {
		return nil
	}
	return func(ctx context.Context) error {
		req := admin.SwitchoverRequest{Reason: "SENTINEL FAILOVER"}
		done := api.Audit(admin.Caller{Node: node, For: "a Sentinel client"}, "switchover", req.Reason)
		_, err := admin.Switchover.Run(ctx, api, req, nil)
		done(err)
		return err
	}
}

// sentinelService is the Sentinel API of a node, a witness, or all groups of a process.
type sentinelService struct {
	sentinel     *sentinel.Server
	sentinelTask group.Task
}

// open registers the group with a Sentinel server: the shared one if the process hosts several
// groups, or else a new one.
func (g *sentinelService) open(o *Options, roles *peers.RoleTracker, renew func(), api *admin.Server, limiter *connlimit.LogLimiter, logger *slog.Logger) (err error) {
	s := o.Sentinel
	if o.Groups != nil {
		g.sentinel = o.Groups.sentinel
	} else {
		g.sentinel, err = sentinel.New(sentinel.Options{
			Tick: s.Tick, Password: s.Password, RedisVersion: o.Client.RedisVersion, DownAfter: roles.MaxProfileAge(),
			MaxClients: max(o.Client.MaxClients, sentinel.DefaultMaxClients),
			Files:      o.Files, LogLimiter: limiter, Logger: logger,
		})
		if err != nil {
			return err
		}
		g.sentinelTask.End = g.sentinel.Close
	}
	watched := &sentinel.Group{Name: cmp.Or(s.Name, o.Cluster), View: sentinelView{roles, o}, Quiescence: o.Quiescence(), Refresh: renew, Failover: s.failoverHandler(o.Name, api)}
	if o.Groups == nil {
		g.sentinel.Watch(watched) // for clients that connect before Run
	}
	g.sentinelTask.Name, g.sentinelTask.Run = "sentinel", func(ctx context.Context) error { return g.sentinel.Watch(watched)(ctx) }
	return nil
}

// ServeSentinel serves the Sentinel API on l until the node stops.
func (g *sentinelService) ServeSentinel(l net.Listener) error {
	err := g.sentinel.Serve(l)
	if errors.Is(err, sentinel.ErrClosed) {
		return nil
	}
	return err
}
