package forward

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/test/support/seed"
	"repld/test/support/testenv"
	"repld/wal"
)

const modelWait = 10 * time.Second

// modelRequest is the last request of a link.
type modelRequest struct {
	link    *ServedLink
	query   OutcomeQuery
	replies [][]byte // of the commands that were evaluated, even if their records are lost
}

// modelRecord is a record of the log, with the command whose effects it has, if any.
type modelRecord struct {
	frame     *wal.Frame
	request   *modelRequest
	index     int
	keepUntil time.Time
	mayExpire bool // the expiry has run after keepUntil
}

// replyModel runs links against a real state. Its log says which commands have been executed.
type replyModel struct {
	*rand.Rand
	t            *testing.T
	fs           vfs.FS
	store        *kv.Store
	evaluator    *kv.Evaluator
	now          time.Time
	log          []modelRecord // those that are not applied can be lost in a failover
	epoch        wal.Epoch
	chain        EpochChain
	certainFrom  wal.Epoch // the oldest epoch whose links must get a definite answer
	version      int       // the state version that the chain is told
	startVersion int       // that version when the epoch began
	open         [3]*modelRequest
	lost         []*modelRequest // their links are fenced
	seen         map[string]int  // the kinds of outcomes
}

// R21: whenever and wherever a standby asks, it repeats no command that was executed, and gets no
// reply but that of the execution. Unless replies have expired or the epochs are not continuous, it
// gets all of those and repeats all other commands, so each runs exactly once. A read counts as
// executed once a later write is.
func TestSavedRepliesModel(t *testing.T) {
	base, seen := seed.Seed(t), map[string]int{}
	for run := range testenv.Size(12, 200) {
		m := &replyModel{Rand: rand.New(rand.NewPCG(base, uint64(run))), t: t, seen: seen}
		m.run()
	}
	for _, kind := range []string{"unknown", "not executed", "partly executed", "executed"} {
		if seen[kind] == 0 {
			t.Errorf("no request was %s: %v", kind, seen)
		}
	}
}

func (m *replyModel) run() {
	m.fs = vfs.NewMem()
	m.now = time.UnixMilli(1_800_000_000_000)
	m.openState()
	m.version = layout.PositionVersion5
	x := m.evaluator.Begin(m.now)
	m.must(x.RaiseFormat())
	m.commit(x, modelRecord{})
	m.apply(1)
	for range 1000 {
		m.step()
		for _, r := range m.lost[max(len(m.lost)-4, 0):] {
			m.check(r)
		}
	}
	for _, r := range m.lost {
		m.check(r)
	}
	m.apply(len(m.log))
	m.closeState()
}

func (m *replyModel) step() {
	client := m.IntN(len(m.open))
	switch n := m.IntN(400); {
	case n < 1:
		m.rollBack()
	case n < 2: // a restart
		m.closeState()
		m.openState()
	case n < 8:
		m.failOver()
	case n < 12:
		m.version = layout.PositionVersion6
	case n < 30:
		m.disconnect(client)
	case n < 45:
		m.now = m.now.Add(time.Duration(m.IntN(60)-15) * time.Second)
	case n < 55:
		m.expire(m.now)
	case n < 58: // by a clock that is corrected afterwards
		m.expire(m.now.Add(time.Hour))
	default:
		m.advance(client)
	}
}

func (m *replyModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// openState replays the log, and begins an epoch.
func (m *replyModel) openState() {
	var err error
	m.store, err = kv.Open(kv.Options{FS: m.fs, Dir: "s", MemTableBytes: 1 << 20, CacheBytes: 4 << 20})
	m.must(err)
	m.evaluator = m.store.NewEvaluator()
	m.apply(len(m.log))
	m.chain = EpochChain{} // it is only in memory
	m.certainFrom = m.epoch
	m.failOver()
}

// closeState also checks that each saved reply has exactly one row in the expiry index.
func (m *replyModel) closeState() {
	m.must(m.store.Flush())
	m.must(m.store.Close())
	if report, err := kv.VerifyDir(m.t.Context(), m.fs, "s", nil); err != nil {
		m.t.Fatal(err, report.Problems)
	}
}

func (m *replyModel) applied() int { return int(m.store.Applied().LSN) }

func (m *replyModel) apply(end int) {
	for _, r := range m.log[m.applied():end] {
		m.must(m.store.Apply([]*wal.Frame{r.frame}))
	}
	m.evaluator.MarkApplied(wal.LSN(end))
}

func (m *replyModel) failOver() {
	m.log = m.log[:m.applied()+m.IntN(len(m.log)-m.applied()+1)]
	m.apply(len(m.log))
	m.evaluator = m.store.NewEvaluator()
	if m.startVersion < layout.PositionVersion6 {
		m.certainFrom = m.epoch
	}
	m.beginEpoch(wal.EpochStart{})
}

func (m *replyModel) beginEpoch(start wal.EpochStart) {
	start.Previous.Epoch = m.epoch
	m.epoch++
	start.Epoch = m.epoch
	m.startVersion = m.version
	m.chain = m.chain.With(start, m.startVersion)
	for client := range m.open {
		m.disconnect(client)
	}
}

// rollBack returns to any earlier record, and to either state version.
func (m *replyModel) rollBack() {
	m.closeState()
	m.fs = vfs.NewMem()
	m.log = m.log[:1+m.IntN(len(m.log))]
	m.version = layout.PositionVersion5 + m.IntN(2)
	m.openState()
	m.beginEpoch(wal.EpochStart{CutAt: wal.LSN(len(m.log))})
	m.certainFrom = m.epoch
}

func (m *replyModel) disconnect(client int) {
	if r := m.open[client]; r != nil {
		m.lost = append(m.lost, r)
		m.open[client] = nil
	}
}

// commit appends the effects of x, if it has any.
func (m *replyModel) commit(x *kv.Txn, r modelRecord) {
	defer x.Abort()
	payload := x.Effects()
	if payload == nil {
		return
	}
	var end wal.Position
	if len(m.log) > 0 {
		end = m.log[len(m.log)-1].frame.End()
	}
	var err error
	r.frame, err = wal.EncodeFrame(end, wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: m.now},
		[]wal.Record{{LSN: end.LSN + 1, Kind: x.RecordKind(), Payload: payload}})
	m.must(err)
	m.log = append(m.log, r)
	x.Commit(end.LSN + 1)
}

// expire drops some of the replies that are due.
func (m *replyModel) expire(now time.Time) {
	for i := range m.log {
		m.log[i].mayExpire = m.log[i].mayExpire || !now.Before(m.log[i].keepUntil)
	}
	ids, err := m.evaluator.ExpiredResults(now, 1000)
	m.must(err)
	x := m.evaluator.Begin(now)
	for _, id := range ids[:min(len(ids), 1+m.IntN(60))] {
		_, err := x.DropExpiredResult(id)
		m.must(err)
	}
	m.commit(x, modelRecord{})
}

// advance opens the link of a client, executes its next command, or answers its request.
func (m *replyModel) advance(client int) {
	switch r := m.open[client]; {
	case r == nil:
		l := NewServedLink(nil, nil, m.epoch)
		copy(l.Identity.ID[:], fmt.Sprintf("%016x", m.Uint64())) // so that a seed replays
		m.open[client] = m.send(l, 1)
	case len(r.replies) < r.query.Count:
		m.execute(r)
	default:
		m.apply(len(m.log))
		m.open[client] = m.send(r.link, r.query.Number+1)
	}
}

func (m *replyModel) send(l *ServedLink, number uint64) *modelRequest {
	q := OutcomeQuery{Link: l.Identity, Number: number, Stamp: wal.LSN(m.applied()), Count: 1 + m.IntN(4)}
	l.request.begin(Request{Number: q.Number, Stamp: q.Stamp, Commands: q.Count})
	return &modelRequest{link: l, query: q}
}

// execute evaluates a read, a write without effect, or a write with one.
func (m *replyModel) execute(r *modelRequest) {
	index, reply := len(r.replies), fmt.Append(nil, m.Uint64())
	switch kind := m.IntN(20); {
	case kind < 2:
		r.link.NoteRead(index, reply, false)
		if !r.link.DivideBeforeWrite() {
			m.t.Fatal("a write may follow a read whose reply is not saved")
		}
		reply = nil
	case kind < 5:
		r.link.NoteRead(index, reply, true)
	case kind < 8:
		r.link.NoteWrite(index, reply)
	default:
		if kind < 9 {
			reply = nil // it cannot be saved
		}
		if !m.write(r, index, reply) {
			return
		}
	}
	r.replies = append(r.replies, reply)
}

// write evaluates a write with an effect, and reports whether its record was appended.
func (m *replyModel) write(r *modelRequest, index int, reply []byte) bool {
	x := m.evaluator.Begin(m.now)
	if m.IntN(50) == 0 {
		m.must(x.Clear())
	}
	m.must(r.link.SaveReply(x, index, reply, modelWait))
	if m.IntN(10) == 0 { // as after a read that has to wait for the disk
		x.Abort()
		return false
	}
	m.commit(x, modelRecord{request: r, index: index, keepUntil: m.now.Add(modelWait + replyMargin)})
	return true
}

// check compares the answer to the query for r with the log.
func (m *replyModel) check(r *modelRequest) {
	q := r.query
	certain := q.Link.Epoch >= m.certainFrom
	var want [][]byte
	for _, record := range m.log {
		if record.request == r {
			want = r.replies[:record.index+1]
		}
		if record.mayExpire && record.request != nil && record.request.query.Stamp >= q.Stamp {
			certain = false
		}
	}
	x := m.evaluator.Begin(m.now)
	defer x.Abort()
	got, err := SavedReplies(x, q, m.chain.Connects(q.Link.Epoch, m.epoch))
	m.must(err)
	ok := len(got) >= len(want) && (!certain || slices.EqualFunc(got, want, bytes.Equal))
	for i, reply := range got {
		ok = ok && (len(reply) == 0 || (i < len(want) && bytes.Equal(reply, want[i])))
	}
	switch {
	case !ok:
		m.t.Fatalf("epoch %d, version %d: %+v gets %q, want %q", m.epoch, m.version, q, got, want)
	case len(got) > len(want):
		m.seen["unknown"]++
	case len(got) == 0:
		m.seen["not executed"]++
	case len(got) < q.Count:
		m.seen["partly executed"]++
	default:
		m.seen["executed"]++
	}
}
