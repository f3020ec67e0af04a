package peers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"repld/internal/base/crew"
	"repld/internal/base/doze"
	"repld/internal/base/grid"
	"repld/wal"
)

// Profile is what a node tells the others of itself, so that each of them can tell clients where the active is.
type Profile struct {
	Node        string    `json:"node"`
	Incarnation string    `json:"incarnation"`
	Epoch       wal.Epoch `json:"epoch"`
	Holder      string    `json:"holder"`
	Open        bool      `json:"open"`     // clients may write here, in Epoch
	Lapsed      bool      `json:"lapsed"`   // Open, but its lease is over: another node may be the active by now
	Client      string    `json:"client"`   // host:port where clients reach it over TCP, "" if they cannot
	Sentinel    string    `json:"sentinel"` // host:port of its Sentinel API, "" if it has none
	Mode        string    `json:"mode"`
	Voter       bool      `json:"voter"`
	Linked      bool      `json:"linked"` // receives the log of Holder
	Reads       bool      `json:"reads"`  // serves reads as a standby
	Durable     wal.LSN   `json:"durable"`
	Applied     wal.LSN   `json:"applied"`
	Stuck       string    `json:"stuck,omitempty"` // on the active: why nobody would take over from it by itself
	Version     uint64    `json:"version"`         // another number when Epoch, Holder or Open changed; what a call waits for
}

// rosterRequest asks a node for its profile. It answers at once when its version is another than Seen, else after a while.
type rosterRequest struct {
	Seen uint64 `json:"seen"`
}

// Heard is a profile and when this node asked for it: what it says was true at that time or later.
type Heard struct {
	Profile
	Asked time.Time
}

// Roster is what this node knows of the roles of all nodes. It keeps one call open to each peer, which the peer answers as soon as its role changes:
// news travel in half a round trip, and silence is noticed. Nothing here decides who may write: it is what clients are told. A node without a Sentinel API asks only those that it needs.
type Roster struct {
	self     func() Profile // without Version
	ask      func(ctx context.Context, peer string, in rosterRequest, out *Profile) error
	names    func() ([]string, <-chan struct{}) // of the peers
	sendsTo  func(peer string) bool
	interval time.Duration
	bell     *doze.Bell
	vouched  func(peer string) time.Time // see Dozes

	mu struct {
		sync.Mutex
		version  uint64        // of this node
		own      chan struct{} // closed when version changes
		news     chan struct{} // closed when anything changes
		by       map[string]Heard
		standing map[string]bool // answers that hold while the peer's process is heard
	}
}

// NewRoster makes one. sendsTo reports whether clients of this node would be sent to a peer, were that the active.
func NewRoster(self func() Profile, p *Others, sendsTo func(peer string) bool, interval time.Duration) *Roster {
	r := &Roster{self: self, names: p.Mesh.Names, sendsTo: sendsTo, interval: interval}
	r.ask = func(ctx context.Context, peer string, in rosterRequest, out *Profile) error {
		return p.Call(ctx, peer, PathRoster, in, out)
	}
	r.mu.version = uint64(time.Now().UnixNano()) // another one than before a restart
	r.mu.own, r.mu.news = make(chan struct{}), make(chan struct{})
	r.mu.by, r.mu.standing = map[string]Heard{}, map[string]bool{}
	return r
}

// Dozes has the roster ask nobody while its group dozes. A peer whose role changes wakes the group, so its last answer counts as given when vouched says that its process was last heard.
func (r *Roster) Dozes(bell *doze.Bell, vouched func(peer string) time.Time) {
	r.bell, r.vouched = bell, vouched
}

// Bump says that this node's role changed.
func (r *Roster) Bump() {
	if r == nil {
		return // while the node is opened
	}
	r.bell.Ring()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.version++
	close(r.mu.own)
	r.mu.own = make(chan struct{})
	r.tellLocked()
}

func (r *Roster) tellLocked() {
	close(r.mu.news)
	r.mu.news = make(chan struct{})
}

// Changed is closed when anything that is known changes after the call.
func (r *Roster) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.news
}

// Answer answers a peer's call.
func (r *Roster) Answer(ctx context.Context, req rosterRequest) (Profile, error) {
	r.mu.Lock()
	own, same := r.mu.own, r.mu.version == req.Seen
	r.mu.Unlock()
	if same {
		late := grid.NewTicker(r.interval)
		defer late.Stop()
		select {
		case <-own:
		case <-late.C:
		case <-ctx.Done():
			return Profile{}, ctx.Err()
		}
	}
	return r.Me(), nil
}

// Me is this node's own profile.
func (r *Roster) Me() Profile {
	r.mu.Lock()
	version := r.mu.version // taken first: a change in between makes the next call return at once
	r.mu.Unlock()
	m := r.self()
	m.Version = version
	return m
}

// Run keeps asking all peers until ctx ends.
func (r *Roster) Run(ctx context.Context) error {
	crew.Keep(ctx, r.names, r.listen)
	return nil
}

func (r *Roster) listen(ctx context.Context, name string) {
	var seen uint64
	for ctx.Err() == nil {
		if !r.needs(name) {
			r.rest(ctx, name)
			seen = 0 // to be answered at once
			continue
		}
		asked := time.Now()
		call, cancel := context.WithTimeout(ctx, r.interval+AskTimeout)
		var m Profile
		err := r.ask(call, name, rosterRequest{Seen: seen}, &m)
		cancel()
		if err == nil && m.Node == name {
			seen = m.Version
			if r.record(Heard{m, asked}); r.bell.Dozing() {
				r.doze(ctx, name)
				seen = 0
			}
			continue
		}
		wait := time.NewTimer(r.interval)
		select {
		case <-wait.C:
		case <-ctx.Done():
		}
		wait.Stop()
	}
}

// doze has a peer's answer stand until the group wakes.
func (r *Roster) doze(ctx context.Context, peer string) {
	r.mu.Lock()
	r.mu.standing[peer] = true
	r.mu.Unlock()
	select {
	case <-r.bell.Woken():
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.by[peer] = r.heardLocked(peer)
	delete(r.mu.standing, peer)
}

func (r *Roster) heardLocked(peer string) Heard {
	h := r.mu.by[peer]
	if r.mu.standing[peer] {
		if at := r.vouched(peer); at.After(h.Asked) {
			h.Asked = at
		}
	}
	return h
}

// needs reports whether anybody here would look at what a peer says. Sentinel clients are told of all nodes; the others only have to find the active while this node is not it.
func (r *Roster) needs(peer string) bool {
	me := r.self()
	return me.Sentinel != "" || !me.Open && r.sendsTo(peer)
}

// rest waits until a peer is needed. An active knows that before the next one opens, which fences it first.
func (r *Roster) rest(ctx context.Context, peer string) {
	t := r.bell.Ticker(r.interval, doze.Seldom) // nobody tells when a name goes from a witness to a data node
	defer t.Stop()
	for {
		r.mu.Lock()
		own := r.mu.own // taken first: no change is missed
		r.mu.Unlock()
		if r.needs(peer) {
			return
		}
		select {
		case <-own:
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
}

func (r *Roster) record(h Heard) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old, known := r.mu.by[h.Node]
	r.mu.by[h.Node] = h
	if !known || old.Version != h.Version || old.Incarnation != h.Incarnation || old.Linked != h.Linked || h.Asked.Sub(old.Asked) > r.Window() {
		r.tellLocked()
	}
}

// All returns what is known of the peers, however old, in order of their names.
func (r *Roster) All() []Heard {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []Heard
	for _, peer := range slices.Sorted(maps.Keys(r.mu.by)) {
		all = append(all, r.heardLocked(peer))
	}
	return all
}

// Window is how old an answer may be to count as being heard.
func (r *Roster) Window() time.Duration { return 5 * r.interval }

// Active is the node where clients may write, as this node has heard within the window: the open one with the highest epoch.
func (r *Roster) Active() (m Profile, ok bool) {
	best := r.Me()
	if !best.Open {
		best = Profile{}
	}
	for _, h := range r.All() {
		if h.Open && h.Epoch > best.Epoch && time.Since(h.Asked) <= r.Window() {
			best = h.Profile
		}
	}
	return best, best.Open
}
