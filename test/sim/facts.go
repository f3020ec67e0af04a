package sim

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv/layout"
	"repld/test/torture/history"
	"repld/test/torture/invariant"
	"repld/wal"
)

// consentReason prefixes the reason of a promotion that allows data loss, so that its epoch-start
// record can be recognized.
const consentReason = "consent: "

// facts serializes the reports of all nodes and clients and passes them to an invariant.Checker. It
// makes no callbacks while its lock is held.
type facts struct {
	mu        sync.Mutex
	check     *invariant.Checker
	writes    []committedWrite // the committed history, indexed by LSN-1
	indexOf   map[string]int   // value → index in writes
	denied    map[string]bool  // values that a node refused to write
	discarded []committedWrite // committed writes that are no longer in the history
	consents  int              // epochs started with data loss allowed
	hasGap    bool             // a log adopted with data loss started after the known history ended
	served    map[uint64]bool  // epochs that were opened to clients
	opened    string           // the node that opened last
	left      unsweptCollections
	swept     int // collections swept in a later epoch than they were deleted in
}

// committedWrite is the key and value that a committed record sets. The zero value changes no key.
type committedWrite struct {
	key, value string
	epoch      wal.Epoch
	record     uint64
}

func newFacts() *facts {
	return &facts{check: invariant.New(), indexOf: map[string]int{}, denied: map[string]bool{}, served: map[uint64]bool{}, left: unsweptCollections{}}
}

// err is the first violation.
func (f *facts) err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.check.Err()
}

func (f *facts) fail(rule, format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.check.Fail(rule, format, args...)
}

// probe is the group.Observer of one process. What a process does after its death does not count.
type probe struct {
	last struct { // the last applied frame
		hash wal.Hash
		time time.Time
	}

	*facts
	node string

	// Guarded by facts.mu.
	dead          bool
	reportedLSN   wal.LSN // committed LSN reported in reportedEpoch
	reportedEpoch wal.Epoch
	log           *wal.Reader // positioned after reportedLSN; nil if not open
	ahead         *wal.Frame  // read, and not committed yet
}

// markDead makes the probe ignore further reports.
func (p *probe) markDead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead = true
	p.rewindLocked()
}

// Committed implements group.Observer.
func (p *probe) Committed(epoch wal.Epoch, log *wal.Log, lsn wal.LSN) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return
	}
	if p.reportedEpoch != epoch {
		p.reportedEpoch, p.reportedLSN = epoch, 0
		p.rewindLocked()
	}
	frames, err := p.committedLocked(log, lsn)
	if end := p.check.End().LSN; errors.Is(err, wal.ErrCorrupt) && p.reportedLSN < end && end <= lsn {
		// Skip corruption in known frames; the next chain hash shows that they matched.
		p.reportedLSN = end
		frames, err = p.committedLocked(log, lsn)
	}
	if err != nil {
		p.check.Fail("R1", "%s committed LSN %d in epoch %d, which its log does not have: %v", p.node, lsn, epoch, err)
		return
	}
	for _, f := range frames {
		p.recordConsent(f)
	}
	p.check.Committed(p.node, epoch, realLog{log, p.reportedLSN, frames}, p.reportedLSN, lsn)
	p.reportedLSN = lsn
	if p.check.Superseded(epoch) {
		for _, f := range frames {
			p.recordDiscarded(f)
		}
		return
	}
	end := p.check.End().LSN
	for _, f := range frames {
		if int(f.First) > len(p.writes) {
			break
		}
		// The first frames of the new epoch take the place of discarded records too.
		if known := p.writes[f.First-1].epoch; known != 0 && known != f.Epoch {
			end = min(end, f.First-1)
		}
	}
	if int(end) < len(p.writes) {
		// A promotion with data loss shortened the history.
		p.discarded = append(p.discarded, p.writes[end:]...)
		p.writes = p.writes[:end]
	}
	for _, f := range frames {
		p.recordCommitted(f)
	}
}

// committedLocked returns the frames committed since the last call. It keeps its read position, so
// corruption in frames that it has already read does not matter.
func (p *probe) committedLocked(log *wal.Log, lsn wal.LSN) (all []*wal.Frame, err error) {
	for tries := 0; ; tries++ {
		all, err = p.nextLocked(log, lsn)
		if err != nil {
			p.rewindLocked()
		}
		if !errors.Is(err, wal.ErrTrimmed) || tries > 10 { // retry after a concurrent trim
			return all, err
		}
	}
}

func (p *probe) nextLocked(log *wal.Log, lsn wal.LSN) (all []*wal.Frame, err error) {
	if p.log == nil {
		at, err := log.PositionAt(max(p.reportedLSN, log.Start().LSN))
		if err != nil {
			return nil, err
		}
		if p.log, err = log.NewReader(at.LSN); err != nil {
			return nil, err
		}
	}
	for {
		f := p.ahead
		if p.ahead = nil; f == nil {
			if f, err = p.log.TryNext(); f == nil || err != nil {
				return all, err
			}
		}
		if f.Last() > lsn {
			p.ahead = f
			return all, nil
		}
		if f.First > p.reportedLSN {
			all = append(all, f)
		}
	}
}

// rewindLocked closes the log reader and forgets its position.
func (p *probe) rewindLocked() {
	if p.log != nil {
		p.log.Close()
	}
	p.log, p.ahead = nil, nil
}

// recordConsent reports to the checker any epoch in x that started with data loss allowed.
func (f *facts) recordConsent(x *wal.Frame) {
	_ = x.Each(func(r wal.Record) error { // the frame was checked when it was made
		if r.Kind == wal.KindEpochStart && (strings.Contains(string(r.Payload), consentReason) || strings.Contains(string(r.Payload), "max_loss consents: ")) {
			f.check.Consented(x.Epoch)
			f.consents++
		}
		return nil
	})
}

// lossAllowed reports whether any promotion has allowed data loss.
func (f *facts) lossAllowed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.consents > 0
}

// latestActive returns the node that most recently opened to clients.
func (f *facts) latestActive() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.opened
}

// recordDiscarded records a frame committed in a history that a promotion with data loss has
// superseded.
func (f *facts) recordDiscarded(x *wal.Frame) {
	_ = x.Each(func(r wal.Record) error { // the frame was checked when it was made
		if r.Kind.Effects() {
			f.discarded = append(f.discarded, committedWrite{value: "a write of a deposed node", epoch: x.Epoch, record: recordHash(r)})
		}
		return nil
	})
}

// recordCommitted records the writes of a committed frame.
func (f *facts) recordCommitted(x *wal.Frame) {
	if int(x.First) > len(f.writes)+1 {
		f.writes, f.hasGap = append(f.writes, make([]committedWrite, int(x.First)-1-len(f.writes))...), true
	}
	err := x.Each(func(r wal.Record) error {
		if int(r.LSN) <= len(f.writes) {
			return nil
		}
		f.swept += f.left.record(history.RareIn(r), x.Epoch)
		s := committedWrite{epoch: x.Epoch, record: recordHash(r)}
		if r.Kind.Effects() {
			if err := layout.WalkEffects(r, func(e layout.Effect) error {
				if e.Row == layout.RowKey && e.Op == layout.OpSet {
					s.key, s.value = string(e.Key), string(e.Value)
				}
				return nil
			}); err != nil {
				return err
			}
		}
		if f.denied[s.value] {
			f.check.Fail("R13", "%.20q was refused and is committed at LSN %d", s.value, r.LSN)
		}
		f.indexOf[s.value] = len(f.writes)
		f.writes = append(f.writes, s)
		return nil
	})
	if err != nil {
		f.check.Fail("R1", "frame %v is committed and cannot be read: %v", x.End(), err)
	}
}

// recordHash returns a non-zero hash of a record's content.
func recordHash(r wal.Record) uint64 {
	var d xxhash.Digest
	d.ResetWithSeed(uint64(r.Kind))
	_, _ = d.Write(r.Payload) // never fails
	return d.Sum64() | 1
}

// Opened implements group.Observer.
func (p *probe) Opened(epoch wal.Epoch, log *wal.Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return
	}
	p.served[uint64(epoch)], p.opened = true, p.node
	p.check.Active(p.node, epoch, realLog{Log: log})
}

// Applied implements group.Observer.
func (p *probe) Applied(from wal.Position, frames []*wal.Frame) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return
	}
	var fresh []invariant.Frame
	for _, x := range frames {
		if x.Last() > from.LSN {
			p.checkFrameTime(x)
			fresh = append(fresh, invariant.Frame{Prev: x.Prev, First: x.First, End: x.End()})
		}
	}
	p.check.Applied(p.node, from, fresh)
}

// acked checks a write that node acked to a client (R1).
func (f *facts) acked(node, value string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i, ok := f.lookup(value)
	if !ok {
		if f.consents == 0 {
			f.check.Fail("R1", "%s acked %.20q, which is not committed", node, value)
		}
		return
	}
	f.check.Acked(node, f.writes[i].epoch, wal.LSN(i+1), f.writes[i].record)
}

// refused checks that a write refused by node is never committed (R13).
func (f *facts) refused(node, value string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.denied[value] = true
	if i, ok := f.lookup(value); ok {
		f.check.Fail("R13", "%s refused %.20q, which is committed at LSN %d", node, value, i+1)
	}
}

// read checks the value that node returned for key. acked is the last value acked before the read
// began, or "".
func (f *facts) read(node, key, value, acked string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.consents > 0 {
		return
	}
	at, ok := f.lookup(value)
	switch {
	case value != "" && !ok:
		f.check.Fail("R7", "%s answered a read of %s with %.20q, which is not committed", node, key, value)
	case value != "" && !strings.HasPrefix(value, key+"#"):
		f.check.Fail("R1", "%s answered a read of %s with %.20q", node, key, value)
	}
	if first, ok := f.lookup(acked); ok && (value == "" || at < first) {
		f.check.Fail("R14", "%s answered a read of %s with %.20q, after which %.20q was committed, and acked before the read", node, key, value, acked)
	}
}

// lookup returns the index of the committed write of value, or false if there is none.
func (f *facts) lookup(value string) (int, bool) {
	i, ok := f.indexOf[value]
	return i, ok && value != "" && i < len(f.writes) && f.writes[i].value == value
}

// promised reports a running node's current epoch to the checker (R3).
func (p *probe) promised(incarnation uint64, epoch wal.Epoch, holder string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.dead && epoch > 0 {
		p.check.Answered(p.node, incarnation, epoch, holder)
	}
}

// restarted reports a node's epoch after a restart to the checker (R3).
func (p *probe) restarted(incarnation uint64, epoch wal.Epoch, holder string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.check.Restarted(p.node, incarnation, epoch, holder)
}

// state returns the value of each key according to the committed history, and whether that history
// is complete.
func (f *facts) state() (values map[string]string, exact bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	values = map[string]string{}
	for _, s := range f.writes {
		if s.key != "" {
			values[s.key] = s.value
		}
	}
	return values, !f.hasGap
}

// realLog adapts a wal.Log to invariant.History.
type realLog struct {
	*wal.Log
	from wal.LSN // read holds all frames above it
	read []*wal.Frame
}

// Frames implements invariant.History.
func (h realLog) Frames(after, to wal.LSN) []invariant.Frame {
	frames := h.read
	if frames == nil || after < h.from {
		var err error
		if frames, err = framesOf(h.Log, after, to); err != nil {
			panic(fmt.Sprintf("sim: frames %d to %d: %v", after, to, err))
		}
	}
	out := make([]invariant.Frame, 0, len(frames))
	for _, x := range frames {
		if x.First <= after || x.Last() > to {
			continue
		}
		f := invariant.Frame{Prev: x.Prev, First: x.First, End: x.End()}
		_ = x.Each(func(r wal.Record) error { // checked when it was made
			f.Records = append(f.Records, recordHash(r))
			return nil
		})
		out = append(out, f)
	}
	return out
}

// framesOf returns the frames with first LSN above after and last LSN up to to, as far back as the
// log reaches.
func framesOf(log *wal.Log, after, to wal.LSN) ([]*wal.Frame, error) {
	for tries := 0; ; tries++ {
		all, err := readFrames(log, after, to)
		if errors.Is(err, wal.ErrTrimmed) && tries < 10 { // trimmed concurrently
			continue
		}
		return all, err
	}
}

func readFrames(log *wal.Log, after, to wal.LSN) ([]*wal.Frame, error) {
	at, err := log.PositionAt(max(after, log.Start().LSN))
	if err != nil {
		return nil, err
	}
	r, err := log.NewReader(at.LSN)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var all []*wal.Frame
	for at.LSN < to {
		f, err := r.TryNext()
		if err != nil {
			return nil, err
		}
		if f == nil || f.Last() > to {
			break
		}
		if f.First > after {
			all = append(all, f)
		}
		at = f.End()
	}
	return all, nil
}

// lines keeps the last lines of all nodes' logs.
type lines struct {
	mu   sync.Mutex
	ring [][]byte
	next int
}

const keepLines = 4000

// Write implements io.Writer. Each call is one line.
func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	b = bytes.Clone(b)
	if len(l.ring) < keepLines {
		l.ring = append(l.ring, b)
	} else {
		l.ring[l.next%keepLines] = b
	}
	l.next++
	return len(b), nil
}

// last returns at most n lines, the newest ones.
func (l *lines) last(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var b strings.Builder
	for i := max(0, l.next-min(n, len(l.ring))); i < l.next; i++ {
		b.WriteString("  ")
		b.Write(l.ring[i%keepLines])
	}
	return b.String()
}
