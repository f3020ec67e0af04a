//go:build integration

package peers

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// startProxy returns the address of a server that proxies every request to peer.
func startProxy(t *testing.T, peer roundTripper) string {
	p := &Client{http: http.Client{Transport: peer}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.Proxy(w, r, "b") }))
	t.Cleanup(s.Close)
	return s.URL
}

// The transport may still read the request after the response has started. If that read fails, it
// drops the connection and the peer cancels the operation.
func TestProxyBodyReadableAfterResponseStarts(t *testing.T) {
	const request = `{"node":"b"}`
	answer, peer := io.Pipe()
	defer peer.Close()
	passed := make(chan io.Reader, 1)
	url := startProxy(t, func(r *http.Request) (*http.Response, error) {
		passed <- r.Body
		return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: answer}, nil
	})
	begun, err := http.Post(url, "application/json", strings.NewReader(request))
	if err != nil {
		t.Fatal(err)
	}
	defer begun.Body.Close()
	if got, err := io.ReadAll(<-passed); err != nil || string(got) != request {
		t.Errorf("the peer gets %q, %v", got, err)
	}
}

func TestProxyRejectsLargeRequest(t *testing.T) {
	url := startProxy(t, func(*http.Request) (*http.Response, error) {
		t.Error("the peer is asked")
		return nil, io.EOF
	})
	refusal, err := http.Post(url, "application/json", strings.NewReader(strings.Repeat(" ", maxPeerBody+1)))
	if err != nil {
		t.Fatal(err)
	}
	defer refusal.Body.Close()
	if text, _ := io.ReadAll(refusal.Body); refusal.StatusCode != http.StatusBadRequest || !strings.Contains(string(text), "too large") {
		t.Errorf("%s: %s", refusal.Status, text)
	}
}
