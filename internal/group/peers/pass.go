package peers

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"

	"repld/internal/operate/admin"
)

// Pass has a peer's admin API answer a request to ours. The answer is passed back as it comes.
func (p *Others) Pass(w http.ResponseWriter, r *http.Request, peer string) {
	// Read whole first: our server closes the body when the answer begins, and a transport that is not done with it then hangs up on the peer.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxPeerBody))
	if err != nil {
		Fail(w, http.StatusBadRequest, &admin.Error{Code: admin.CodeUsage, Message: "read request: " + err.Error()})
		return
	}
	proxy := httputil.ReverseProxy{
		Transport: p.http.Transport, FlushInterval: -1, // progress is told at once
		Rewrite: func(x *httputil.ProxyRequest) {
			x.Out.URL.Scheme, x.Out.URL.Host, x.Out.Host = "http", peer, peer
			x.Out.URL.Path = PathAdmin + x.In.URL.Path
			if x.Out.Body != nil {
				x.Out.Body = io.NopCloser(bytes.NewReader(body))
			}
			admin.Forward(x.In.Context(), x.Out)
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			Fail(w, http.StatusBadGateway, fmt.Errorf("cannot reach node %s: %w", peer, trimURL(err)))
		},
	}
	proxy.ServeHTTP(w, r)
}
