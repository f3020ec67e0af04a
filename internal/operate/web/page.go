package web

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html/template"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"repld/internal/base/chanmutex"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// Source provides the data that the page shows.
type Source interface {
	Status(ctx context.Context) admin.ClusterStatus
	History(ctx context.Context) ([]admin.Epoch, error)
	Events(most int) []events.Event
}

// Options configure the page.
type Options struct {
	Source Source
	// Hosts lists the accepted Host headers besides IP addresses, localhost and the host's own
	// name. Other names are rejected to prevent DNS rebinding.
	Hosts []string
	// CacheTTL is the minimum interval between queries of the cluster. Default 1 s.
	CacheTTL time.Duration
}

// page serves the status page and its data.
type page struct {
	o Options

	mu struct {
		chanmutex.Mutex // held during a query, so that concurrent requests share its result
		view            View
		nodes           []admin.NodeStatus // of the last query
		at              time.Time
		epochs          []admin.Epoch
		history         time.Time
	}
}

// historyInterval is how often the epoch history is refreshed. A refresh reads the log.
const historyInterval = 30 * time.Second

// Handler serves the page at / and what it shows as JSON at /view.json. It answers GET and HEAD
// only.
func Handler(o Options) http.Handler {
	if o.CacheTTL == 0 {
		o.CacheTTL = time.Second
	}
	p := &page{o: o}
	p.mu.Mutex = chanmutex.New()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", p.withSecurityChecks(p.serveHTML))
	mux.HandleFunc("GET /view.json", p.withSecurityChecks(p.serveJSON))
	return mux
}

//go:embed page.html
var source string

//go:embed page.css
var style string

//go:embed page.js
var script string

var (
	tmpl   = template.Must(template.New("page").Funcs(template.FuncMap{"clock": formatTime, "css": func() template.CSS { return template.CSS(style) }, "js": func() template.JS { return template.JS(script) }}).Parse(source))
	policy = fmt.Sprintf("default-src 'none'; style-src '%s'; script-src '%s'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'", cspHash(style), cspHash(script))
)

// cspHash returns the hash by which the Content Security Policy allows an inline script or style.
func cspHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "–"
	}
	return t.UTC().Format("2006-01-02 15:04:05") + " UTC"
}

// withSecurityChecks rejects unknown Host headers and sets the security headers.
func (p *page) withSecurityChecks(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !p.allowedHost(r.Host) {
			http.Error(w, "Unknown host name. Open this page by the node's address.", http.StatusMisdirectedRequest)
			return
		}
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		next(w, r)
	}
}

func (p *page) allowedHost(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = strings.Trim(name, "[]")
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	return strings.EqualFold(name, "localhost") || slices.ContainsFunc(p.o.Hosts, func(h string) bool { return strings.EqualFold(h, name) })
}

func (p *page) serveHTML(w http.ResponseWriter, r *http.Request) {
	var b bytes.Buffer
	if err := tmpl.Execute(&b, p.currentView(r.Context())); err != nil {
		http.Error(w, "The page could not be rendered.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = w.Write(b.Bytes()) // the browser may have disconnected
}

func (p *page) serveJSON(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(p.currentView(r.Context())) // the browser may have disconnected
}

// currentView returns the cached view, or queries the cluster if it is stale.
func (p *page) currentView(ctx context.Context) View {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.at.IsZero() && time.Since(p.mu.at) < p.o.CacheTTL {
		return p.mu.view
	}
	ctx = context.WithoutCancel(ctx) // other requests share this result
	s := p.o.Source.Status(ctx)
	if n := len(p.mu.epochs); p.mu.history.IsZero() || time.Since(p.mu.history) > historyInterval || n > 0 && p.mu.epochs[n-1].Epoch != s.Epoch {
		if epochs, err := p.o.Source.History(ctx); err == nil {
			p.mu.epochs = epochs
		}
		p.mu.history = time.Now()
	}
	p.mu.view, p.mu.at = buildView(s, p.mu.epochs, p.o.Source.Events(10*maxEvents)), time.Now()
	p.mu.view.Resources, p.mu.nodes = resourceRows(s.Nodes, p.mu.nodes), s.Nodes
	return p.mu.view
}
