package sharding

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"repld/internal/group/peers"
	"repld/internal/operate/admin"
)

const (
	pathReports    = "/reports"
	maxReportBytes = 4 << 20

	pollWait    = 2 * time.Second // how long a node delays an unchanged answer
	pollTimeout = 2 * pollWait
	pollRetry   = 250 * time.Millisecond
)

// pollResult holds the reports of one process, or the reason why it has not answered.
type pollResult struct {
	Version uint64            `json:"version"`
	Groups  map[string]report `json:"groups"`
	// Sources are the nodes from which the process has its best reports. They lead a node with a
	// new disk to groups that have left all nodes in its configuration.
	Sources  []Endpoint          `json:"sources"`
	Machines map[string]standing `json:"machines,omitempty"`
	// Replaced lists the histories that restores have replaced, as far as the process knows. It is
	// never nil, which release 0.9.0 would take for an older process.
	Replaced replacedHistories `json:"replaced"`
	// Members are the last known ones of each group. A node with a new disk has lost its own list.
	Members memberCache `json:"members,omitempty"`
	err     error
}

// caller is a node that polls this one. That is how a new node becomes known.
type caller struct {
	hello
	at     time.Time
	free   int64    // disk space, 0 if unknown
	lagged []string // see Options.Lagged
	// serving lists the groups with a complete record on a caller that is not a known data node.
	// Such a caller is not trusted, so the list can only prevent a claim.
	serving []string
	waiting []string // groups of which it has no copy, and for which it awaits an invitation
}

// serveReports responds once the local reports differ from the version that the caller has seen.
func (d *Directory) serveReports(w http.ResponseWriter, r *http.Request) {
	seen, _ := strconv.ParseUint(r.FormValue("seen"), 10, 64) // 0 is no version
	ctx, cancel := context.WithTimeout(r.Context(), pollWait)
	defer cancel()
	from := caller{hello: ctx.Value(helloKey{}).(hello), at: time.Now(), waiting: r.URL.Query()["waiting"]}
	from.free, _ = strconv.ParseInt(r.FormValue("free"), 10, 64) // 0 if it is unknown
	from.lagged = r.URL.Query()["lagged"]
	if !d.isDataNode(from.Node) {
		from.serving = r.URL.Query()["serving"]
	}
	for {
		d.mu.Lock()
		d.mu.callers[from.Node] = from
		result, changed := pollResult{Version: d.mu.version, Groups: maps.Clone(d.mu.local), Machines: maps.Clone(d.mu.machines)}, d.mu.changed
		result.Replaced, result.Members = d.mu.replaced, maps.Clone(d.mu.confirmed)
		for _, a := range d.o.Groups {
			if source := d.mu.best[a.Group].from; source.Node != "" && source != d.o.Self {
				result.Sources = append(result.Sources, source)
			}
		}
		d.mu.Unlock()
		if result.Version != seen || ctx.Err() != nil {
			_ = json.NewEncoder(w).Encode(result) // the caller may have disconnected
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// poll follows the reports of a node until ctx ends.
func (d *Directory) poll(ctx context.Context, e Endpoint) {
	var last pollResult
	for ctx.Err() == nil {
		next := d.fetchReports(ctx, e, last.Version)
		if err := d.addReplaced(d.credible(e.Node, next.Replaced)); err != nil {
			d.o.Logger.Warn("could not store which histories have been replaced", "error", err)
		}
		d.mu.Lock()
		if d.mu.polled[e] = next; next.Version != last.Version || !slices.Equal(next.Sources, last.Sources) {
			d.learnStandingsLocked(e.Node, next.Machines)
			d.rebuildLocked()
		}
		d.mu.Unlock()
		if next.err != nil && last.err == nil && ctx.Err() == nil {
			d.o.Logger.Info("cannot read the groups of a node", "peer", e.Node, "addr", e.Addr, "error", next.err)
		}
		if last = next; next.Version == 0 {
			select {
			case <-time.After(pollRetry):
			case <-ctx.Done():
			}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.mu.polled, e)
	d.rebuildLocked()
}

func (d *Directory) fetchReports(ctx context.Context, e Endpoint, seen uint64) (result pollResult) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	if e.Node == "" {
		return pollResult{err: d.identifySeed(ctx, e)}
	}
	text, err := d.call(ctx, e, http.MethodGet, pathReports+"?"+d.pollQuery(seen).Encode(), nil)
	if err == nil {
		err = json.Unmarshal(text, &result)
	}
	if err != nil {
		return pollResult{err: err}
	}
	return result
}

// pollQuery returns the parameters that serveReports reads.
func (d *Directory) pollQuery(seen uint64) url.Values {
	query := url.Values{"seen": {strconv.FormatUint(seen, 10)}, "free": {strconv.FormatInt(d.freeBytes(), 10)}}
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, r := range d.mu.local {
		if r.State == admin.SlotsServing {
			query.Add("serving", name)
		}
	}
	query["lagged"] = d.o.Lagged
	query["waiting"] = slices.Collect(maps.Keys(d.mu.waiting))
	return query
}

func (d *Directory) freeBytes() int64 {
	if d.o.FreeBytes == nil {
		return 0
	}
	return d.o.FreeBytes()
}

// identifySeed adds the node's name to a join address.
func (d *Directory) identifySeed(ctx context.Context, seed Endpoint) error {
	c, err := d.dial(ctx, seed)
	if err != nil {
		return err
	}
	_ = c.Close()
	if c.peer.Witness {
		return fmt.Errorf("%s is a witness: list only data nodes in join", c.peer.Node)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range d.mu.seeds {
		if d.mu.seeds[i] == seed {
			d.mu.seeds[i].Node = c.peer.Node
		}
	}
	d.rebuildLocked()
	return nil
}

// call sends one request to a node and returns the body of its response.
func (d *Directory) call(ctx context.Context, to Endpoint, method, path string, body io.Reader) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://repld"+path, body)
	if err != nil {
		return nil, err
	}
	resp, err := d.Transport(to).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("node %s answered: %s", to.Node, peers.ReadError(to.Node, resp).Message)
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxReportBytes))
}
