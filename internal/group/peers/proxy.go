package peers

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"

	"repld/internal/operate/admin"
)

// Proxy forwards an admin API request to a peer and streams the response back.
func (p *Client) Proxy(w http.ResponseWriter, r *http.Request, peer string) {
	// Read the whole body first. The server closes it when the response starts, and a transport
	// that is still reading it would then drop the connection to the peer.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxPeerBody))
	if err != nil {
		WriteError(w, http.StatusBadRequest, &admin.Error{Code: admin.CodeUsage, Message: "read request: " + err.Error()})
		return
	}
	proxy := httputil.ReverseProxy{
		Transport: p.http.Transport, FlushInterval: -1, // relay progress immediately
		Rewrite: func(x *httputil.ProxyRequest) {
			x.Out.URL.Scheme, x.Out.URL.Host, x.Out.Host = "http", peer, peer
			x.Out.URL.Path = PathAdmin + x.In.URL.Path
			if x.Out.Body != nil {
				x.Out.Body = io.NopCloser(bytes.NewReader(body))
			}
			admin.SetCallerHeader(x.In.Context(), x.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			WriteError(w, http.StatusBadGateway, fmt.Errorf("cannot reach node %s: %w", peer, unwrapURLError(err)))
		},
	}
	proxy.ServeHTTP(w, r)
}
