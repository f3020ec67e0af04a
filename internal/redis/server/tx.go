package server

import (
	"slices"
	"strings"

	"repld/internal/base/largevalue"
	"repld/internal/base/writelimit"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
)

// transaction is the MULTI and WATCH state of a connection.
type transaction struct {
	s            *Session
	open         bool
	dirty        bool // a command was refused while queueing: EXEC aborts
	writes       bool
	reads        bool
	unbatched    bool // a queued command runs alone outside MULTI, and is not a read
	watching     bool
	watcher      *backend.Watcher
	expires      int64 // unix ms at which the first watched key expires, 0 if none does
	queued       []queuedCommand
	local        int // queued commands that concern the connection
	bytes        int
	irreversible bool // a queued command has effects that an abort does not undo
	reported     int  // queued commands already counted and sent to monitors
	completed    int  // queued commands that have replied in any attempt
}

type queuedCommand struct {
	cmd  *commands.Command
	args [][]byte
}

func (q queuedCommand) runsScript() bool { return q.cmd.RunsScript() }

// queue saves a command for EXEC. It copies the arguments, because they point into the
// reader's buffer.
func (tx *transaction) queue(e *batchEntry) {
	s := tx.s
	if tx.dirty { // EXEC aborts in any case
		s.out.Simple("QUEUED")
		return
	}
	size := 0
	for _, a := range e.args {
		size += len(a) + 24
	}
	if tx.bytes+size > min(s.srv.opts.MaxTransactionBytes, maxRecordBytes) {
		tx.refuse(e.cmd, errLargeTransaction)
		return
	}
	if err := s.memory.reserveQueued(size); err != nil {
		tx.refuse(e.cmd, err)
		return
	}
	memory := make([]byte, 0, size-24*len(e.args))
	args := make([][]byte, len(e.args))
	for i, a := range e.args {
		at := len(memory)
		memory = largevalue.Append(memory, a)
		args[i] = memory[at:len(memory):len(memory)]
	}
	tx.bytes += size
	tx.queued = append(tx.queued, queuedCommand{e.cmd, args})
	tx.writes = tx.writes || e.cmd.Has(commands.Write) || s.srv.setsReplicated(e)
	tx.reads = tx.reads || e.cmd.Has(commands.Read)
	tx.unbatched = tx.unbatched || e.cmd.Has(commands.Unbatched) && !e.cmd.Has(commands.Read)
	tx.irreversible = tx.irreversible || !restartable(e.cmd)
	if concernsConnection(e.cmd) {
		tx.local++
	}
	s.out.Simple("QUEUED")
}

var errLargeTransaction = writelimit.TransactionBytes.Mark(
	resp.Errorf("ERR", "Transaction is larger than the server allows"))

// refuse answers a command that a limit keeps out of the queue. EXEC then aborts.
func (tx *transaction) refuse(cmd *commands.Command, err error) {
	tx.dirty = true
	tx.s.out.Error(err.Error())
	if tx.s.isWrite(cmd) {
		tx.s.reportRefusedWrite(cmd, err)
	}
}

// selectedDB returns the database chosen by the last queued SELECT, if there is one.
func (tx *transaction) selectedDB() (db int, ok bool) {
	if tx.s.srv.opts.Cluster != nil {
		return 0, false // any other database is refused
	}
	for _, q := range tx.queued {
		if n, is := commands.ParseDatabase(q.args[len(q.args)-1]); is && q.cmd.Name == "select" {
			db, ok = n, true
		}
	}
	return db, ok
}

// discard ends the transaction and forgets the watched keys.
func (tx *transaction) discard() {
	tx.unwatch()
	if tx.bytes > keepScratch {
		tx.s.batch.hasLargeData = true
	}
	*tx = transaction{s: tx.s}
}

// unwatch forgets the watched keys.
func (tx *transaction) unwatch() {
	if tx.watching {
		tx.s.srv.opts.Backend.Unwatch(tx.watcher)
	}
	tx.watching, tx.watcher, tx.expires = false, nil, 0
	tx.s.fwd.links.Unwatch()
}

// hasWatched reports whether the next EXEC depends on a WATCH that no other node can check.
func (tx *transaction) hasWatched() bool { return tx.watching || tx.s.fwd.links.WatchLost() }

// watchFailed reports whether a watched key has changed or expired. The result is valid only under
// the sequencer lock.
func (tx *transaction) watchFailed() bool {
	return tx.watching && (tx.watcher.Dirty() || tx.expires != 0 && tx.expires <= tx.s.call.NowMs)
}

func cmdMulti(c *call) error {
	if c.s.tx.open {
		return c.Fail("ERR MULTI calls can not be nested")
	}
	c.s.tx.open = true
	c.W.OK()
	return nil
}

func cmdDiscard(c *call) error {
	if !c.s.tx.open {
		return c.Fail("ERR DISCARD without MULTI")
	}
	c.s.tx.discard()
	c.W.OK()
	return nil
}

// cmdWatch implements WATCH. Outside MULTI it runs under the sequencer lock, which orders it with
// writes. Its reply is sent once everything that it saw is applied, so later reads see at least
// that state.
func cmdWatch(c *call) error {
	if c.s.tx.open {
		return c.Fail("ERR WATCH inside MULTI is not allowed")
	}
	tx := &c.s.tx
	if !tx.watching {
		tx.watcher = &backend.Watcher{}
	}
	size := tx.watcher.Bytes
	for _, key := range c.Args[1:] {
		size += len(key) + backend.WatchedKeyOverhead
	}
	if size > c.s.srv.opts.MaxTransactionBytes {
		return c.Fail("ERR More keys are watched than the server allows")
	}
	tx.watching = true
	for _, key := range c.Args[1:] {
		e, ok, err := c.View.Lookup(key)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		tx.watcher.Existing.Store(true)
		if e.ExpireAt != 0 && (tx.expires == 0 || e.ExpireAt < tx.expires) {
			tx.expires = e.ExpireAt
		}
	}
	c.s.submission.seq.Watch(c.DB, c.Args[1:], tx.watcher)
	c.W.OK()
	return nil
}

func cmdUnwatch(c *call) error {
	c.s.tx.unwatch()
	c.W.OK()
	return nil
}

// exec executes the transaction. Under the sequencer lock it becomes one record. Otherwise it
// is read-only and reads one committed state.
func (tx *transaction) exec(e *batchEntry) (err error) {
	s := tx.s
	if !tx.open {
		e.local = true
		return s.call.Fail("ERR EXEC without MULTI")
	}
	defer func(db int) { tx.end(s.memory.result(err), db) }(s.call.DB)
	switch {
	case tx.dirty:
		e.local = true
		return s.call.Fail("EXECABORT Transaction discarded because of previous errors.")
	case s.fwd.links.WatchLost():
		e.local = true // keys were watched on a node that is not the active any more
		s.out.NullArray()
		return nil
	case s.mode == modeSubmit && tx.watchFailed():
		s.out.NullArray()
		return nil
	case s.mode == modeSubmit:
		e.changesConn = tx.local > 0
		err := s.submission.runAsRecord(e)
		if e.changesConn && err != nil && !mustRestart(err) {
			s.end.Record(ending.StateUnknown)
		}
		return err
	case s.mode == modeRefused && (tx.writes || tx.watching):
		s.out.Error(s.refusal.Error())
		return nil
	case tx.reads:
		if err := s.reads.open(false); err != nil {
			return err
		}
		defer func() { s.call.View = nil }()
		defer s.reads.end(&err)
		s.beginViewReads(e)
		return tx.runReads()
	default:
		e.local = true
	}
	from := s.out.Len()
	err = tx.run()
	s.memory.checkRoom(from, err)
	return err
}

// runReads runs a read-only transaction on the open view, like [Session.executeRead] a command.
func (tx *transaction) runReads() error {
	s := tx.s
	if tx.irreversible || slices.ContainsFunc(tx.queued, queuedCommand.runsScript) {
		if err := s.reads.view.Pin(); err != nil { // it must run only once
			return err
		}
	}
	db := s.call.DB
	return s.readConsistently(func() (several bool, err error) {
		s.call.DB = db
		s.reads.view.SelectDB(db)
		return true, tx.run()
	})
}

// qualifyRefusal corrects the error, at offset from of the output, of an irreversible transaction.
func (tx *transaction) qualifyRefusal(from int) {
	out := tx.s.out
	before, after, found := strings.Cut(string(out.Bytes()[from:]), "Nothing was done")
	if found {
		const effects = "No key was changed and nothing was published, but commands such as CLIENT and CONFIG may have taken effect"
		out.Truncate(from)
		out.Error(strings.TrimPrefix(before, "-") + effects + strings.TrimSuffix(after, "\r\n"))
	}
}

// run executes the queued commands. As in Redis, an error reply from one command does
// not undo the others. A storage error undoes them all.
func (tx *transaction) run() error {
	s := tx.s
	// Any script may call INFO, and an irreversible transaction cannot be restarted then.
	if tx.unbatched || tx.irreversible && slices.ContainsFunc(tx.queued, queuedCommand.runsScript) {
		if err := s.requireStatus(); err != nil {
			return err
		}
	}
	if tx.irreversible {
		if err := tx.prepareIrreversible(); err != nil {
			return err
		}
	}
	c := &s.call
	cmd, args := c.Cmd, c.Args
	c.InExec = true
	tx.open = false // commands run as outside of MULTI
	defer func() {
		c.InExec = false
		c.Cmd, c.Args = cmd, args
	}()
	c.W.Array(len(tx.queued))
	for i, q := range tx.queued {
		c.Cmd, c.Args = q.cmd, preserveArgs(q.cmd, q.args)
		from := c.W.Len()
		if i == tx.reported {
			tx.reported++
			q.cmd.Stats.AddCalls(1)
			s.srv.monitors.feed(s, q.cmd, q.args, c.DB)
		}
		c.DenyOOMIf(q.cmd.Has(commands.DenyOOM))
		c.ReleaseCopies()
		if err := q.cmd.Do(&c.Call); err != nil && err != commands.ErrReplied {
			return writelimit.WithInner(err, q.cmd.Full)
		}
		if c.W.Overflow() {
			return c.OutputLimitError()
		}
		if i >= tx.completed && c.W.Len() > from && c.W.Bytes()[from] == '-' {
			q.cmd.Stats.Failed.Add(1)
		}
		tx.completed = max(tx.completed, i+1)
	}
	return nil
}
