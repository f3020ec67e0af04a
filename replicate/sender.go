package replicate

import (
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"repld/internal/base/ratelimit"
	"repld/wal"
)

// Sender serves the log of one group to the standbys that ask for it. All methods are safe for
// concurrent use.
type Sender struct {
	o    SenderOptions
	bulk *ratelimit.Limiter

	// streams is replaced as a whole under mu, and read without it by CommittedChanged, which is
	// called for each commit.
	streams atomic.Pointer[[]*senderStream]
	totals  senderTotals
	seeding seedTracker
	ages    recordAges

	// mu is never held while a standby's mutex is taken, so that OnAck may call SetSync.
	mu       sync.Mutex
	standbys map[string]*standbyState // by name; bounded by the peers of the mesh
	seeds    map[string]string        // last snapshot of each standby, to resume its transfer
	sync     wal.SyncSet
	closed   bool
	running  sync.WaitGroup
}

// standbyState records what a standby has acked in this epoch. It persists across that standby's
// streams (H2).
type standbyState struct {
	mu          sync.Mutex // held during OnAck and OnRegress; acquired before senderStream.mu
	incarnation string
	epoch       wal.Epoch
	acked       wal.LSN       // highest durable LSN that was reported through OnAck
	regressed   wal.LSN       // if not zero, acks below this LSN do not count
	stream      *senderStream // the newest stream, which is the only one that may ack (W9)
}

// NewSender validates the options and returns a Sender.
func NewSender(o SenderOptions) (*Sender, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Sender{o: o, bulk: ratelimit.New(o.BulkRate, bulkBurst(o.BulkRate)), standbys: map[string]*standbyState{}, seeds: map[string]string{}}
	s.seeding.by = map[string]*seeding{}
	s.streams.Store(&[]*senderStream{})
	return s, nil
}

// Serve serves an inbound log stream until it ends, and then closes it. It can be passed to
// Mesh.Handle.
func (s *Sender) Serve(peer PeerInfo, group string, stream net.Conn) {
	st := newSenderStream(s, peer, group, stream)
	if !s.addStream(st) {
		st.sendReject(CodeStopped, "the sender is closed or serves too many streams")
		_ = stream.Close()
		return
	}
	defer s.running.Done()
	err := st.run()
	s.seeding.disconnect(st, err)
	s.removeStream(st)
	st.end(err)
}

// SetSync sets the sync set that is sent to followers: immediately to connected ones, and in the
// welcome message to new ones. A standby persists it before its next ack, which carries the set's
// version.
func (s *Sender) SetSync(set wal.SyncSet) {
	s.mu.Lock()
	s.sync = cloneSet(set)
	s.mu.Unlock()
	for _, st := range *s.streams.Load() {
		signal(st.syncCh)
	}
}

func (s *Sender) syncSet() wal.SyncSet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sync
}

// CommittedChanged notifies the Sender that the committed LSN has advanced. The new value is sent
// to standbys within CommitDelay, together with a frame if possible. It is cheap and never blocks.
func (s *Sender) CommittedChanged() {
	for _, st := range *s.streams.Load() {
		signal(st.commitCh)
	}
}

// DropAll stops all streams without waiting for them. reason is logged locally. New streams are
// still served if MayServe allows it.
func (s *Sender) DropAll(reason string) {
	s.seeding.reset()
	for _, st := range *s.streams.Load() {
		st.stop(errors.New(reason))
	}
}

// Close ends all streams, waits for them, and refuses new ones.
func (s *Sender) Close() error {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.DropAll("closed")
	s.running.Wait()
	return nil
}

// Standbys returns the status of all streams that are being served.
func (s *Sender) Standbys() []StandbyStatus {
	streams := *s.streams.Load()
	out := make([]StandbyStatus, 0, len(streams))
	for _, st := range streams {
		if x, ok := st.currentStatus(); ok {
			x.Behind = s.AgeAfter(x.Durable)
			out = append(out, x)
		}
	}
	return out
}

// Needs returns the LSN after which the log must be retained for connected standbys, or false if
// none needs it.
func (s *Sender) Needs() (wal.LSN, bool) {
	low, any := wal.LSN(0), false
	for _, st := range *s.streams.Load() {
		if n, ok := st.retentionLSN(); ok && (!any || n < low) {
			low, any = n, true
		}
	}
	return low, any
}

func (s *Sender) addStream(st *senderStream) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := *s.streams.Load()
	if s.closed || len(old) >= s.o.MaxStreams {
		return false
	}
	s.running.Add(1)
	streams := append(slices.Clone(old), st)
	s.streams.Store(&streams)
	return true
}

func (s *Sender) removeStream(st *senderStream) {
	s.mu.Lock()
	streams := slices.Clone(*s.streams.Load())
	streams = slices.DeleteFunc(streams, func(x *senderStream) bool { return x == st })
	s.streams.Store(&streams)
	s.mu.Unlock()
	if b := st.standby; b != nil {
		b.mu.Lock()
		if b.stream == st {
			b.stream = nil
		}
		b.mu.Unlock()
	}
}

// registerFollower makes st the only stream of its standby that may ack, and stops the previous
// one. It discards acks from another incarnation or epoch.
func (s *Sender) registerFollower(st *senderStream) *standbyState {
	s.mu.Lock()
	b := s.standbys[st.peer.Node]
	if b == nil {
		b = &standbyState{}
		s.standbys[st.peer.Node] = b
	}
	s.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stream != nil {
		b.stream.stop(errors.New("replaced by a newer stream of the same standby"))
	}
	b.stream = st
	if b.epoch != st.epoch {
		b.epoch, b.acked, b.regressed = st.epoch, 0, 0
	}
	if b.incarnation != st.peer.Incarnation {
		if b.acked > 0 {
			s.o.OnRegress(st.peer.Node, AckRetraction{Had: b.acked, Reason: "another incarnation"})
		}
		b.incarnation, b.acked, b.regressed = st.peer.Incarnation, 0, 0
	}
	st.hadAcked = b.acked > 0
	return b
}

// lastSnapshotID returns the ID of the last snapshot sent to a standby. If set is not empty, it
// first stores it as that ID.
func (s *Sender) lastSnapshotID(standby, set string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if set != "" {
		s.seeds[standby] = set
	}
	return s.seeds[standby]
}

func (s *Sender) forgetSnapshotID(standby string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.seeds, standby)
}

// signal does a non-blocking send on a channel of capacity 1.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
