package peers

import (
	"fmt"
	"net/http"
	"net/http/httputil"

	"repld/internal/operate/admin"
)

// Pass has a peer's admin API answer a request to ours, as it comes.
func (p *Others) Pass(w http.ResponseWriter, r *http.Request, peer string) {
	proxy := httputil.ReverseProxy{
		Transport: p.http.Transport, FlushInterval: -1, // progress is told at once
		Rewrite: func(x *httputil.ProxyRequest) {
			x.Out.URL.Scheme, x.Out.URL.Host, x.Out.Host = "http", peer, peer
			x.Out.URL.Path = PathAdmin + x.In.URL.Path
			admin.Forward(x.In.Context(), x.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			Fail(w, http.StatusBadGateway, fmt.Errorf("node %s cannot be asked: %w", peer, trimURL(err)))
		},
	}
	proxy.ServeHTTP(w, r)
}
