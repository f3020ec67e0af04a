package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/group"
	"repld/internal/group/heartbeat"
	"repld/internal/group/peers"
	"repld/internal/node/port"
	"repld/internal/operate/admin"
	"repld/internal/redis/sentinel"
	"repld/replicate"
)

// Hosted is a group on this node: a Node, or a Witness where the node has not its data.
type Hosted interface {
	Handler() http.Handler
	Web() http.Handler
	Status(ctx context.Context, local bool) admin.ClusterStatus
	register(prometheus.Registerer)
	serves() bool
}

// Groups is what the groups of a process have in common: the ports for peers, the Sentinel API, the admin socket and the port for monitoring. All that decides about its writes each has for itself.
type Groups struct {
	guide
	o                 GroupsOptions
	peers, heartbeats port.Port
	turns             heartbeat.Turns
	places            map[string]*atomic.Pointer[place]
}

// GroupsOptions configure Groups.
type GroupsOptions struct {
	Cluster, Node string
	Names         []string
	Sentinel      sentinel.Options
}

// place is a group that runs, or why it does not.
type place struct {
	Hosted
	admin, web http.Handler
	metrics    *prometheus.Registry
	down       error
	left       bool // the node was removed from it: that is no fault
}

// NewGroups returns them with none running.
func NewGroups(o GroupsOptions) (g *Groups, err error) {
	g = &Groups{o: o, places: map[string]*atomic.Pointer[place]{}}
	for _, name := range o.Names {
		g.places[name] = new(atomic.Pointer[place])
		g.Down(name, errors.New("it is being opened"))
	}
	g.sentinel, err = sentinel.New(o.Sentinel)
	return g, err
}

// Up has requests for a group go to h.
func (g *Groups) Up(name string, h Hosted) {
	p := &place{Hosted: h, admin: h.Handler(), web: h.Web(), metrics: prometheus.NewRegistry()}
	h.register(p.metrics)
	g.places[name].Store(p)
}

// Down has them answered with the reason.
func (g *Groups) Down(name string, why error) {
	down := &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf("group %s is not running on node %s: %v", name, g.o.Node, why)}
	g.places[name].Store(&place{
		down: down, left: errors.Is(why, ErrRemoved),
		admin: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { peers.Fail(w, http.StatusServiceUnavailable, down) }),
		web:   http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }),
	})
}

// present are the groups from which the node was not removed.
func (g *Groups) present() []string {
	return slices.DeleteFunc(slices.Clone(g.o.Names), func(name string) bool { return g.places[name].Load().left })
}

// Close ends the Sentinel API.
func (g *Groups) Close() error { return g.sentinel.Close() }

// Handler is what the admin socket serves: the list of groups, and the API of each.
func (g *Groups) Handler() http.Handler {
	mux := g.route(func(p *place) http.Handler { return p.admin })
	mux.HandleFunc("GET "+admin.PathGroups, peers.Answer(func(context.Context, struct{}) ([]string, error) { return g.present(), nil }))
	return adminMux(mux)
}

// route passes what is below /groups/NAME on to that group, and the rest to the default or the only one: what was written for one group goes on working beside more.
func (g *Groups) route(to func(*place) http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	var rest http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		peers.Fail(w, http.StatusNotFound, admin.Usage("no valid group was given; this node has %s: use --group NAME, or a path under %sNAME/", strings.Join(g.o.Names, ", "), admin.GroupPrefix))
	})
	mux.Handle(admin.GroupPrefix, rest)
	for name, p := range g.places {
		h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { to(p.Load()).ServeHTTP(w, r) })
		mux.Handle(admin.GroupPrefix+name+"/", http.StripPrefix(admin.GroupPrefix+name, h))
		if name == group.Default || len(g.places) == 1 {
			rest = h
		}
	}
	mux.Handle("/", rest)
	return mux
}

// ofGroup has a mesh find its group among others, here and at its peers, and be refused by any other one.
func (o *Options) ofGroup(m *replicate.MeshOptions) {
	name := ""
	m.Bell = o.Bell()
	if o.Group != group.Default {
		m.EnsureDefaults()
		dial := m.Dial
		name, m.Cluster = o.Group, o.Cluster+"/"+o.Group
		m.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := dial(ctx, addr)
			if err != nil {
				return nil, err
			}
			if err := port.Say(c, name); err != nil {
				return nil, errors.Join(err, c.Close())
			}
			return c, nil
		}
	}
	if o.Among == nil {
		return
	}
	for listen, p := range map[*func() (net.Listener, error)]*port.Port{&m.Listen: &o.Among.peers, &m.LinkListen: &o.Among.heartbeats} {
		if open := *listen; open != nil {
			*listen = func() (net.Listener, error) { return p.Listen(name, open) }
		}
	}
}
