package peers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"repld/internal/base/aligntick"
	"repld/internal/base/quiesce"
	"repld/internal/base/workers"
	"repld/wal"
)

// Profile is the state that a node publishes to its peers, so that any node can direct clients to
// the active.
type Profile struct {
	Node        string    `json:"node"`
	Incarnation string    `json:"incarnation"`
	Epoch       wal.Epoch `json:"epoch"`
	Holder      string    `json:"holder"`
	Open        bool      `json:"open"` // accepts client writes in Epoch
	// Open, but the lease has expired, so another node may be active.
	Lapsed bool `json:"lapsed"`
	// host:port where clients reach it over TCP, "" if they cannot.
	Client   string  `json:"client"`
	Sentinel string  `json:"sentinel"` // host:port of its Sentinel API, "" if it has none
	Mode     string  `json:"mode"`
	Voter    bool    `json:"voter"`
	Linked   bool    `json:"linked"`         // receives the log of Holder
	Reads    bool    `json:"reads"`          // serves reads as a standby
	Held     bool    `json:"held,omitempty"` // an operator has paused applying
	Durable  wal.LSN `json:"durable"`
	Applied  wal.LSN `json:"applied"`
	// On the active: why no automatic failover would happen.
	FailoverBlocker string `json:"stuck,omitempty"`
	// Changes with Epoch, Holder or Open; long polls wait for that.
	Version uint64 `json:"version"`
}

// profileRequest is a long poll for a node's profile. The node responds as soon as its version
// differs from Seen, or after an interval.
type profileRequest struct {
	Seen uint64 `json:"seen"`
}

// TimedProfile is a profile with the time at which this node requested it. The profile was current
// at that time or later.
type TimedProfile struct {
	Profile
	RequestedAt time.Time
}

// RoleTracker tracks the roles of all nodes. It keeps a long poll open to each peer, so it learns
// of a role change in half a round trip and notices an unresponsive peer. The tracker only informs
// clients; it does not decide which node may write. A node without a Sentinel API polls only the
// peers that it needs.
type RoleTracker struct {
	self        func() Profile // returns the local profile, without Version
	ask         func(ctx context.Context, peer string, in profileRequest, out *Profile) error
	names       func() ([]string, <-chan struct{}) // returns the peer names
	redirectsTo func(peer string) bool
	interval    time.Duration
	timeouts    Timeouts
	pollAll     bool
	quiescence  *quiesce.Signal
	lastAlive   func(peer string) time.Time // see EnableQuiescing

	mu struct {
		sync.Mutex
		version   uint64        // of this node
		own       chan struct{} // closed when version changes
		news      chan struct{} // closed when anything changes
		by        map[string]TimedProfile
		refreshed map[string]bool // peers whose profile has arrived since Refresh
		standing  map[string]bool // peers whose profile stays current while their process responds
	}
}

// NewRoleTracker returns a RoleTracker. redirectsTo reports whether this node would direct its
// clients to a peer if that peer were the active.
func NewRoleTracker(self func() Profile, p *Client, redirectsTo func(peer string) bool, interval time.Duration) *RoleTracker {
	r := &RoleTracker{self: self, names: p.Mesh.Names, redirectsTo: redirectsTo, interval: interval, timeouts: p.Timeouts}
	r.ask = func(ctx context.Context, peer string, in profileRequest, out *Profile) error {
		return p.Call(ctx, peer, PathRoster, in, out)
	}
	r.mu.version = uint64(time.Now().UnixNano()) // must differ from the version before a restart
	r.mu.own, r.mu.news = make(chan struct{}), make(chan struct{})
	r.mu.by, r.mu.standing = map[string]TimedProfile{}, map[string]bool{}
	r.mu.refreshed = map[string]bool{}
	return r
}

// EnableQuiescing stops polling while the group is quiesced. A peer whose role changes wakes the
// group, so its last profile is considered current as of the time that lastAlive returns.
func (r *RoleTracker) EnableQuiescing(quiescence *quiesce.Signal, lastAlive func(peer string) time.Time) {
	r.quiescence, r.lastAlive = quiescence, lastAlive
}

// PollAllPeers makes the tracker poll every peer, for cluster clients. Call it before Run.
func (r *RoleTracker) PollAllPeers() { r.pollAll = true }

// Refresh makes the tracker ask each data node for its profile once. It is called when a peer
// connects, because the peer may have restarted with another client address.
func (r *RoleTracker) Refresh() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.mu.refreshed)
}

// ClientAddr returns the last client address that a peer has published, or "".
func (r *RoleTracker) ClientAddr(peer string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.by[peer].Client
}

// RoleChanged notifies the tracker that this node's role has changed.
func (r *RoleTracker) RoleChanged() {
	if r == nil {
		return // the node is still being opened
	}
	r.quiescence.Wake()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.version++
	close(r.mu.own)
	r.mu.own = make(chan struct{})
	r.notifyLocked()
}

func (r *RoleTracker) notifyLocked() {
	close(r.mu.news)
	r.mu.news = make(chan struct{})
}

// Changed returns a channel that is closed at the next change of a role.
func (r *RoleTracker) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.news
}

// HandlePoll responds to a peer's long poll.
func (r *RoleTracker) HandlePoll(ctx context.Context, req profileRequest) (Profile, error) {
	r.mu.Lock()
	own, same := r.mu.own, r.mu.version == req.Seen
	r.mu.Unlock()
	if same {
		late := aligntick.NewTicker(r.interval)
		defer late.Stop()
		select {
		case <-own:
		case <-late.C:
		case <-ctx.Done():
			return Profile{}, ctx.Err()
		}
	}
	return r.LocalProfile(), nil
}

// LocalProfile returns this node's profile.
func (r *RoleTracker) LocalProfile() Profile {
	r.mu.Lock()
	version := r.mu.version // read first, so that a concurrent change ends the next poll at once
	r.mu.Unlock()
	m := r.self()
	m.Version = version
	return m
}

// Run polls the peers until ctx is done.
func (r *RoleTracker) Run(ctx context.Context) error {
	workers.RunPerKey(ctx, r.names, r.pollPeer)
	return nil
}

func (r *RoleTracker) pollPeer(ctx context.Context, name string) {
	var seen uint64
	for ctx.Err() == nil {
		if !r.needsProfile(name) {
			r.waitUntilNeeded(ctx, name)
			seen = 0 // request an immediate response
			continue
		}
		asked := time.Now()
		call, cancel := context.WithTimeout(ctx, r.interval+r.timeouts.Survey())
		var m Profile
		err := r.ask(call, name, profileRequest{Seen: seen}, &m)
		cancel()
		if err == nil && m.Node == name {
			seen = m.Version
			if r.storeProfile(TimedProfile{m, asked}); r.quiescence.Quiesced() {
				r.waitQuiesced(ctx, name)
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

// waitQuiesced keeps a peer's last profile current until the group wakes.
func (r *RoleTracker) waitQuiesced(ctx context.Context, peer string) {
	r.mu.Lock()
	r.mu.standing[peer] = true
	r.mu.Unlock()
	select {
	case <-r.quiescence.Woken():
	case <-ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.by[peer] = r.profileLocked(peer)
	delete(r.mu.standing, peer)
}

func (r *RoleTracker) profileLocked(peer string) TimedProfile {
	h := r.mu.by[peer]
	if r.mu.standing[peer] {
		if at := r.lastAlive(peer); at.After(h.RequestedAt) {
			h.RequestedAt = at
		}
	}
	return h
}

// needsProfile reports whether this node uses a peer's profile. Sentinel clients need all nodes.
// Other clients only need to find the active, and only while that is another node. The active
// only lists the addresses of its standbys, for which one profile is enough.
func (r *RoleTracker) needsProfile(peer string) bool {
	me := r.self()
	r.mu.Lock()
	refreshed := r.mu.refreshed[peer]
	r.mu.Unlock()
	return r.pollAll || me.Sentinel != "" || (!me.Open || !refreshed) && r.redirectsTo(peer)
}

// waitUntilNeeded waits until a peer's profile is needed. On an active that happens before its
// successor opens, because the successor fences it first.
func (r *RoleTracker) waitUntilNeeded(ctx context.Context, peer string) {
	// There is no notification when a witness becomes a data node.
	t := r.quiescence.Ticker(r.interval, quiesce.Interval)
	defer t.Stop()
	for {
		r.mu.Lock()
		own := r.mu.own // read first, so that no change is missed
		r.mu.Unlock()
		if r.needsProfile(peer) {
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

func (r *RoleTracker) storeProfile(h TimedProfile) {
	r.mu.Lock()
	defer r.mu.Unlock()
	old, known := r.mu.by[h.Node]
	r.mu.by[h.Node], r.mu.refreshed[h.Node] = h, true
	if !known || old.Version != h.Version || old.Incarnation != h.Incarnation || old.Linked != h.Linked || h.RequestedAt.Sub(old.RequestedAt) > r.MaxProfileAge() {
		r.notifyLocked()
	}
}

// All returns the last profile of each peer, however old, sorted by name.
func (r *RoleTracker) All() []TimedProfile {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []TimedProfile
	for _, peer := range slices.Sorted(maps.Keys(r.mu.by)) {
		all = append(all, r.profileLocked(peer))
	}
	return all
}

// MaxProfileAge returns the maximum age at which a profile is considered current.
func (r *RoleTracker) MaxProfileAge() time.Duration { return 5 * r.interval }

// Active returns the node that accepts writes: the open node with the highest epoch among the
// profiles that are no older than MaxProfileAge.
func (r *RoleTracker) Active() (m Profile, ok bool) {
	best := r.LocalProfile()
	if !best.Open {
		best = Profile{}
	}
	for _, h := range r.All() {
		if h.Open && h.Epoch > best.Epoch && time.Since(h.RequestedAt) <= r.MaxProfileAge() {
			best = h.Profile
		}
	}
	return best, best.Open
}
