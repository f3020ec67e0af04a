package sharding

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"

	"repld/internal/base/workers"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
)

// helloKey is the context key of the hello that a request's connection began with.
type helloKey struct{}

// Run polls the other nodes and answers them on l until ctx ends. api serves their admin requests
// for the groups of this process.
func (d *Directory) Run(ctx context.Context, l net.Listener, api http.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	d.setListening()
	tasks.Go(func() { workers.RunPerKey(ctx, d.dataNodes, d.poll) })
	for name := range d.relays {
		tasks.Go(func() { d.relayMessages(ctx, name) })
	}
	if d.o.CacheFile != "" {
		tasks.Go(func() { d.updateCache(ctx) })
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+pathReports, d.serveReports)
	mux.Handle("GET "+admin.GroupPrefix+"{group}"+admin.Status.Path, api)
	mux.Handle("GET "+admin.GroupPrefix+"{group}"+admin.MayStop.Path, api)
	mux.Handle(admin.GroupPrefix+"{group}"+admin.Checkups.Path, api)
	mux.Handle("POST "+admin.GroupPrefix+"{group}"+admin.PathContains, api)
	mux.Handle(admin.GroupPrefix, d.dataNodesOnly(api))
	mux.Handle("POST "+pathPublish+"{group}", d.dataNodesOnly(http.HandlerFunc(d.serveMessages)))
	if d.o.Restores != nil {
		mux.Handle("POST "+PathRestore+"{group}/", d.o.Restores)
	}
	return d.Serve(ctx, l, mux)
}

func (d *Directory) dataNodesOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := admin.CallerOf(r.Context()).Node
		if !d.isDataNode(from) || d.hasLeft(from) {
			peers.WriteError(w, http.StatusForbidden, refused("node %s holds no data, so it may only read the status; repeat the command on %s", from, d.o.Self.Node))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// RemoteMember returns another data node that runs a group, preferably its active.
func (d *Directory) RemoteMember(group string) (Endpoint, bool) {
	r, _ := d.lookup(group)
	return r.from, r.from.Node != "" && r.from != d.o.Self
}

// RemoteStatus asks the [Directory.RemoteMember] of a group for its status.
func (d *Directory) RemoteStatus(ctx context.Context, group string, of admin.Scope) (admin.ClusterStatus, error) {
	to, ok := d.RemoteMember(group)
	if !ok {
		return admin.ClusterStatus{}, fmt.Errorf("no other member of group %s answers", group)
	}
	return admin.Status.Call(ctx, admin.NewClientOver("node "+to.Node, d.Transport(to)).ForGroup(group), of)
}

// Proxy forwards an admin request to another node and streams the response back.
func (d *Directory) Proxy(w http.ResponseWriter, r *http.Request, to Endpoint) {
	// Progress can arrive before the request's body has been passed on completely.
	_ = http.NewResponseController(w).EnableFullDuplex()
	defer func() { _ = r.Body.Close() }() // in full duplex, the server would do so too late
	proxy := httputil.ReverseProxy{
		Transport: d.Transport(to), FlushInterval: -1,
		ErrorLog: slog.NewLogLogger(d.o.Logger.Handler(), slog.LevelDebug),
		Rewrite: func(x *httputil.ProxyRequest) {
			x.Out.URL.Scheme, x.Out.URL.Host = "http", "repld"
			admin.SetCallerHeader(x.In.Context(), x.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			peers.WriteError(w, http.StatusBadGateway, fmt.Errorf("cannot reach node %s: %w", to.Node, err))
		},
	}
	proxy.ServeHTTP(w, r)
}
