package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"unsafe"

	"repld/internal/base/bytesize"
	"repld/internal/base/connlimit"
	"repld/internal/base/membudget"
	"repld/internal/base/sockio"
	"repld/internal/base/writelimit"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/forward"
	"repld/internal/redis/resp"
)

// sessionMemory charges what a session holds to the budget of the process (R29).
//
// Small commands are charged afterwards, and never wait. A large request, reply or record asks
// first. If the memory is not granted, the session waits in [sessionMemory.await], and reads
// nothing meanwhile. A command that has begun is restarted for that, as for a read from the disk.
// If the wait fails, the command gets -OOM and has no effect. If the client leaves meanwhile, the
// command is not executed (R25).
type sessionMemory struct {
	s       *Session
	account *membudget.Account
	stall   stallDetector

	input, output, records membudget.Charge
	unapplied              int // bytes of the records of the batch and of the held batches

	// The command in progress.
	command *batchEntry // nil if it cannot be refused
	record  int         // bytes of its record
	read    int         // memory of the largest value that it has read
	denied  error       // replaces its result

	// What the session must wait for; wanted is nil if nothing.
	wanted *membudget.Charge
	need   membudget.Need
	beside int // what a restarted command had of its [sessionMemory.otherCharge]

	room answerRoom

	recordFn func(bytes int) error // reserveRecord, bound once
}

const (
	// Memory of a connection besides its grown buffers, and what TLS adds.
	connectionBytes = 16 << 10
	tlsBytes        = 8 << 10

	// smallRequest and smallWork are the sizes up to which a request, and the replies or records of
	// a batch, do not ask for memory.
	smallRequest = 16 << 10
	smallWork    = 32 << 10
	// neverRefused is the size up to which work that cannot wait takes its memory in any case.
	neverRefused = 1 << 20
	// maxMemoryRestarts is the number of restarts after which a command no longer waits.
	maxMemoryRestarts = 16
)

var errNoMemoryForClient = fmt.Errorf("%w for the memory budget", connlimit.ErrFull)

// noMemoryForClient returns errNoMemoryForClient with its remedy.
func (s *Server) noMemoryForClient() error {
	return fmt.Errorf("%w: close some, or raise %s", errNoMemoryForClient, s.memorySetting())
}

// agentMemorySetting sets the memory budget of an agent.
const agentMemorySetting = "the agent's --limits-memory"

// memorySetting names what sets the memory budget of this process.
func (s *Server) memorySetting() string {
	if s.agent != nil {
		return agentMemorySetting
	}
	return "limits.memory"
}

func (m *sessionMemory) init(s *Session) {
	m.s = s
	m.account = s.srv.opts.Memory.Open(m)
	m.stall = stallDetector{client: &s.info, account: m.account}
	m.input = m.account.NewCharge(membudget.Input)
	m.output = m.account.NewCharge(membudget.Output)
	m.records = m.account.NewCharge(membudget.Records)
	m.recordFn = m.reserveRecord
	s.reads.reserve = m.reserveRead
	s.call.ReserveMemory = m.reserveCopies
	s.out.SetGate(m.reserveOutput)
}

// chargeConnection charges the memory that the session needs until it closes. nc may be nil.
func (m *sessionMemory) chargeConnection(nc net.Conn) {
	n := connectionBytes
	if _, secure := nc.(interface{ NetConn() net.Conn }); secure {
		n += tlsBytes
	}
	fixed := m.account.NewCharge(membudget.Connections)
	fixed.Set(n)
}

// Stalled implements [membudget.Consumer].
func (m *sessionMemory) Stalled() bool {
	if m.s.agent != nil {
		return m.stall.check(0, sockio.Queues{Unacknowledged: m.s.agent.channel.Unsent()})
	}
	if m.s.relayed {
		return m.stall.check(linkGraceChecks, sockio.Queues{})
	}
	return m.stall.check(0, m.s.presence.Queues())
}

// Evict implements [membudget.Consumer]. It closes the connection.
func (m *sessionMemory) Evict(held int64) {
	srv, client := m.s.srv, &m.s.info
	srv.mu.Lock()
	cut := srv.mu.cuts[client.ID]
	srv.mu.Unlock()
	if cut == nil {
		return // it has closed meanwhile
	}
	srv.opts.LogLimiter.Log("memory",
		"client disconnected: it holds the most memory; make it read its replies, or raise "+srv.memorySetting(),
		slog.Int64("client", client.ID), slog.String("addr", client.Addr), slog.Int64("bytes", held))
	m.s.end.Record(ending.OverLimit)
	cut()
}

// OutputCharge implements [conn.Session].
func (s *Session) OutputCharge() *membudget.Charge { return &s.memory.output }

func (m *sessionMemory) inputBytes() int {
	s := m.s
	entries := cap(s.batch.entries) * int(unsafe.Sizeof(batchEntry{}))
	return s.input.buffer.Memory() + entries + s.tx.bytes + m.encodedCopy(s.tx.bytes)
}

// encodedCopy returns the memory that EXEC will take to forward so many bytes of queued commands.
// It cannot wait for that, so the copy is charged with the commands.
func (m *sessionMemory) encodedCopy(queued int) int {
	if queued > 0 && m.s.fwd.onStandby() {
		return queued
	}
	return 0
}

// settleInput charges the input that the session holds, and returns what else was granted.
func (m *sessionMemory) settleInput() { m.input.Set(m.inputBytes()) }

// settleOutput is like settleInput.
func (m *sessionMemory) settleOutput() { m.output.Set(m.outputBytes()) }

func (m *sessionMemory) outputBytes() int {
	s := m.s
	return s.out.Cap() + cap(s.call.Scratch) + s.held.bytes + cap(s.held.settled)
}

// settle is called when the records of the batch are applied, discarded or held.
func (m *sessionMemory) settle() {
	m.unapplied = m.s.held.recordBytes
	m.settleRecords()
	m.settleInput()
	m.settleOutput()
}

func (m *sessionMemory) settleRecords() {
	if m.unapplied > smallWork {
		m.records.Set(m.unapplied)
	} else {
		m.records.Set(0)
	}
}

// admitInput is called when no command is complete. It reports whether the session may read more. A
// request counts with the length that it declares only after the client has sent a part of it.
func (m *sessionMemory) admitInput() bool {
	s, in := m.s, m.s.input.buffer
	if in.Buffered() < smallRequest || !in.Authenticated() || !in.CanSkipRequest() {
		if s.srv.opts.Memory.Pressed() && s.inputHasGrown() {
			s.releaseInput()
		}
		m.settleInput()
		return true
	}
	n := membudget.Need{Bytes: in.MemoryForRequest(), Forwarded: s.fwd.onStandby()}
	if size := n.Bytes / 2; s.tx.open {
		n.Bytes += s.tx.bytes + m.encodedCopy(s.tx.bytes+size)
	} else {
		n.Later = laterNeed(size)
	}
	n.Bytes = max(n.Bytes, m.inputBytes())
	if m.input.TryGrow(n) {
		return true
	}
	m.wanted, m.need = &m.input, n
	return false
}

// laterNeed returns the [membudget.Need.Later] of a request, which may be a write. Its record then
// takes up to five times its size, and one of the two copies of the request is freed.
func laterNeed(size int) int { return 4 * size }

// await waits for the memory that was not granted.
func (m *sessionMemory) await() {
	s, charge := m.s, m.wanted
	m.wanted = nil
	s.long.endBatch()
	s.call.Precomputation.Reset() // nobody is charged for its result
	s.out.Shrink(keepOutput)      // it may have grown for the reply that was discarded
	s.releaseSpareOutput()
	var err error
	switch {
	case charge == &m.input:
		err = m.obtain(charge, m.need, s.presence.Watch)
	case m.room.answer > 0:
		err = m.obtainWithRoom(charge)
	default:
		err = m.obtainForRestart(charge)
	}
	switch {
	case err == nil:
	case !errors.Is(err, membudget.ErrExhausted):
		s.end.Record(ending.Abandoned)
	case !s.batch.unfinished():
		m.refuseRequest()
	default:
		s.batch.peek().memoryDenied = true
	}
}

// obtain raises c to n. If that takes a wait, it first calls watch, which must make sure that a
// close is noticed, and it fails if the client has left by the end. Any error but
// [membudget.ErrExhausted] means that the command must not be executed.
func (m *sessionMemory) obtain(c *membudget.Charge, n membudget.Need, watch func()) error {
	s := m.s
	if c.TryGrow(n) {
		return s.end.Context().Err()
	}
	watch()
	m.stall.waiting.Store(true)
	defer m.stall.waiting.Store(false)
	err := c.Await(s.end.Context(), s.end.Gone(), n)
	if !errors.Is(err, membudget.ErrOversized) && s.presence.Left() {
		return membudget.ErrLeft
	}
	return err
}

// refuseRequest answers the incomplete request, whose remaining bytes are then skipped.
func (m *sessionMemory) refuseRequest() {
	s := m.s
	from := s.out.BeginReply()
	err := m.refusal(m.need.Bytes)
	s.reportRefusedRequest(err)
	s.out.Error(err.Error())
	s.countError(from)
	s.srv.stats.Errors.Add(1)
	if s.replyOff || s.skipOne {
		s.out.Truncate(from)
	}
	s.skipOne = false
	s.tx.dirty = s.tx.open
	s.input.buffer.SkipRequest()
	s.releaseInput()
}

// refusal counts and logs a command that lacks memory, and returns its error.
func (m *sessionMemory) refusal(bytes int) error {
	o, setting := &m.s.srv.opts, m.s.srv.memorySetting()
	o.Memory.CountRefusal()
	o.LogLimiter.Log(m.s.identity.host(), "command refused: not enough memory; raise "+setting,
		slog.Int64("client", m.s.info.ID), slog.Int("bytes", bytes))
	return writelimit.Memory.Mark(
		resp.Errorf("OOM", "this command needs at least %s of memory, which is not available within %s (%s). "+
			"Nothing was done: split it, or raise %[2]s",
			bytesize.Format(int64(bytes)), setting, bytesize.Format(o.Memory.Total())))
}

// reserveQueued asks for the memory of one more command in a transaction.
func (m *sessionMemory) reserveQueued(bytes int) error {
	n := m.inputBytes() + bytes + m.encodedCopy(bytes)
	if m.s.tx.bytes+bytes <= neverRefused || m.input.GrowIfFits(n) {
		return nil
	}
	return m.refusal(n)
}

// beginCommand is called before e is executed. Only commands on data can be refused, because only
// their effects can be undone.
func (m *sessionMemory) beginCommand(e *batchEntry) {
	if e.cmd.Has(commands.Read|commands.Write) || (e.cmd.Name == "exec" && m.s.tx.open) {
		m.command = e
		m.s.call.Granted = max(m.records.Bytes()-m.unapplied, 0) + max(m.output.Bytes()-m.outputBytes(), 0)
	}
}

// result returns the result of the command in progress, whose handler has returned err.
func (m *sessionMemory) result(err error) error {
	if m.denied == nil || mustRestart(err) {
		return err
	}
	return m.denied
}

// endCommand is like result, and discards the reply, from the given offset, of a denied command.
func (m *sessionMemory) endCommand(from int, err error) error {
	if m.denied != nil {
		err = m.result(err)
		m.denied = nil
		m.s.abortStreamedReply()
		m.s.out.Truncate(from)
	} else {
		m.unapplied += m.record
	}
	if cap(m.s.call.Scratch) > keepScratch {
		m.s.call.Scratch = nil // its memory is returned with the batch
	}
	if max(m.record, m.read) > keepScratch {
		m.s.call.ReleaseCollections()
	}
	m.command, m.record, m.read = nil, 0, 0
	m.s.call.ReleaseCopies()
	return err
}

// reserveOutput is the [resp.Gate] of the session's replies.
func (m *sessionMemory) reserveOutput(bytes int) bool { return m.reserve(&m.output, bytes) == nil }

// reserveRecord is called as the record of the command in progress grows.
func (m *sessionMemory) reserveRecord(bytes int) error {
	m.record = bytes
	return m.reserve(&m.records, m.unapplied+bytes)
}

// reserveRead is called before the command in progress gets a large value from the state.
func (m *sessionMemory) reserveRead(bytes int) error {
	m.read = max(m.read, bytes)
	return m.reserveCopies(0)
}

// reserveCopies is called before the command in progress holds so many bytes of copies. They share
// the charge of its record, which has its peak only after they have become garbage. An element that
// one command can write can therefore be moved by another.
func (m *sessionMemory) reserveCopies(bytes int) error {
	n := max(m.read, m.read/2+bytes) // the memory of a read includes one copy
	if s := m.s; s.call.Txn != nil {
		n = s.call.Txn.BorrowCache(n)
	} else if s.reads.view != nil {
		n = s.reads.view.BorrowCache(n)
	}
	return m.reserve(&m.records, m.unapplied+n)
}

// chargeSavedReply charges the copies of a large reply that is added to a complete record. It does
// not ask, because the reply may be all that is left of a job.
func (m *sessionMemory) chargeSavedReply(bytes int) {
	const copies = 4 // those of any record, and one for reading it while that is in flight
	if bytes > neverRefused && bytes <= forward.MaxSavedReply {
		m.record += copies * bytes
		m.records.Set(max(m.records.Bytes(), m.unapplied+m.record))
	}
}

// reserve raises c to n bytes, or denies the command in progress.
func (m *sessionMemory) reserve(c *membudget.Charge, n int) error {
	if m.denied != nil || n <= max(smallWork, c.Bytes()) {
		return m.denied
	}
	ahead := n + min(n/2, 256<<10) // so that a growing command rarely asks
	switch {
	case m.command == nil || m.s.out.Limit() != m.s.srv.opts.MaxOutputBytes: // another node asks
		c.Set(n)
	case m.canRestart():
		if !c.TryGrow(membudget.Need{Bytes: ahead}) {
			m.restartFor(c, ahead)
		}
	case c.GrowIfFits(ahead):
	case n <= neverRefused:
		c.Set(n)
	default:
		m.denied = m.refusal(n + m.otherCharge(c).Bytes())
	}
	return m.denied
}

// restartFor discards the command in progress, which runs again once c has n bytes.
func (m *sessionMemory) restartFor(c *membudget.Charge, n int) {
	m.wanted, m.need = c, membudget.Need{Bytes: n}
	switch {
	case c == &m.output:
		m.beside = max(m.records.Bytes()-m.unapplied, 0)
	case m.command.restarts > 0: // the output is no longer that of earlier commands
		m.beside = m.output.Bytes()
	default:
		m.beside = 0
	}
	m.denied = commands.ErrOverrun
}

// otherCharge returns the charge of the records for that of the output, and the reverse.
func (m *sessionMemory) otherCharge(c *membudget.Charge) *membudget.Charge {
	if c == &m.output {
		return &m.records
	}
	return &m.output
}

// obtainForRestart waits for the reply and the record of a restarted command at once. Otherwise it
// would use up its restarts while either of them fits, but not both.
func (m *sessionMemory) obtainForRestart(c *membudget.Charge) error {
	other := m.otherCharge(c)
	extra := max(m.beside-other.Bytes(), 0)
	err := m.obtain(c, membudget.Need{Bytes: m.need.Bytes + extra}, m.s.presence.Watch)
	if err == nil {
		c.Give(other, extra)
	}
	return err
}

// canRestart reports whether the command in progress can be discarded to wait for memory.
func (m *sessionMemory) canRestart() bool {
	s, e := m.s, m.command
	switch {
	case e.memoryDenied || e.restarts >= maxMemoryRestarts:
		return false
	case s.mode == modeRefused || s.batch.blocking || s.blocker.onKeys != nil:
		return false
	case e.cmd.Name == "exec":
		return !s.tx.irreversible
	}
	return restartable(e.cmd)
}
