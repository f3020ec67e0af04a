package server

import (
	"errors"
	"slices"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/redis/commands"
)

// Other clients wait while a command runs on an event loop or under the sequencer lock, so its
// reads there are nonblocking (R22). If one needs the disk, the command is restarted:
//
//  1. Its effects and its reply are discarded. The batch ends before it and completes as usual.
//  2. The connection moves to a dedicated goroutine, and the command begins the next batch.
//  3. That goroutine fetches the missing data, with the keys and elements that the batch names.
//  4. The command runs again on the current state. Under the lock it may miss again.
//
// A long command or script is restarted in the same way, without step 3; see [longWork]. A single
// read may first be tried again in the cold queue; see RetryWithoutFetch.

// errNothingExecuted ends a submission whose first command is restarted. It has no replies, so it
// need not wait for the records in flight.
var errNothingExecuted = errors.New("no command of the batch was executed")

func mustRestart(err error) bool {
	return err != nil && (err == commands.ErrOverrun || errors.Is(err, kv.ErrWouldBlock) ||
		errors.Is(err, backend.ErrNeedsActive))
}

// restartCommand schedules the current command to run again, as the first command of a batch that
// leaves the event loop.
func (s *Session) restartCommand(why error) {
	s.abortStreamedReply()
	s.miss, _ = errors.AsType[*kv.Miss](why)
	e := &s.batch.entries[s.batch.next-1]
	if s.miss.IsLong() {
		s.miss = nil
	}
	e.restarts++
	e.needsActive = errors.Is(why, backend.ErrNeedsActive)
	e.requeued = e.needsActive // an event loop can forward it
	s.skipOne = e.quiet && !s.replyOff
	if e.cmd.Name == "exec" {
		s.tx.open = true
	}
	s.batch.seek(s.batch.next - 1)
	s.batch.deferRest()
}

// end discards the transaction after EXEC. If EXEC is to be restarted, it instead
// restores db, the database in which EXEC began.
func (tx *transaction) end(err error, db int) {
	if mustRestart(err) {
		tx.s.call.DB = db
		return
	}
	tx.discard()
}

// preserveArgs returns a copy of args if cmd may change them. XREAD replaces "$" with an ID.
func preserveArgs(cmd *commands.Command, args [][]byte) [][]byte {
	if cmd != nil && cmd.TimeoutKeyword != "" {
		return slices.Clone(args)
	}
	return args
}

// beginViewReads makes the reads of the open view nonblocking if they run on an event loop.
// Elsewhere it does so if a restart would fetch several elements at once.
func (s *Session) beginViewReads(e *batchEntry) {
	s.reads.view.WatchEffort(s.long.onLong)
	if s.mode == modeView && (s.inLoop || s.gainsFromFetch(e)) {
		s.reads.view.BeginNonblocking()
	}
}

// beginTxnReads makes the reads of the current command nonblocking if it can be restarted.
func (sub *submission) beginTxnReads(t *kv.Txn) {
	t.WatchEffort(sub.s.long.onLong)
	switch restarts := int(sub.current.restarts); {
	case sub.s.call.Blocked: // it must be served before the next write
	case restarts > 0 && len(sub.s.uploads.list) > 0: // each restart repeats the uploads
		t.BeginNonblocking(kv.MaxRestarts)
	default:
		t.BeginNonblocking(restarts)
	}
}

// fetchMissing reads what the first command of the batch has missed, and the keys and elements of
// all its commands. It waits for the disk.
func (s *Session) fetchMissing() {
	miss, db := s.miss, s.call.DB
	s.miss = nil
	missed, keys, elements := miss.Len(), 0, 0
	add := func(q queuedCommand) {
		elements += addElements(miss, db, q, maxFetchedElements-elements)
		db = eachKey(q, db, func(db int, key []byte, _ bool) {
			keys++
			miss.AddKey(db, key)
		})
	}
	if !s.batch.entries[0].prefetched {
		for _, q := range s.tx.queued {
			add(q)
		}
	}
	for i := range s.batch.entries {
		if e := &s.batch.entries[i]; !e.prefetched && s.mayPrefetch(e) {
			e.prefetched = true
			add(queuedCommand{e.cmd, e.args})
		}
	}
	if !s.batch.needsSequencer && (miss.Len() == 1 || (missed == 1 && keys == 1)) && elements <= 1 {
		return // the command may block now, and there is nothing to read in parallel
	}
	if !miss.Fetch() {
		s.batch.entries[0].restarts = kv.MaxRestarts
	}
}

func (s *Session) mayPrefetch(e *batchEntry) bool {
	return e.cmd != nil && e.cmd.ArityOK(len(e.args))
}

// eachKey calls fn for the keys of a command that runs in db, and returns the database of the next
// command. value says whether the command may read the key's value.
func eachKey(q queuedCommand, db int, fn func(db int, key []byte, value bool)) int {
	if q.cmd.Name == "select" {
		if next, ok := commands.ParseDatabase(q.args[1]); ok {
			return next
		}
	}
	q.cmd.EachKey(q.args, func(i int, a commands.KeyAccess) bool {
		fn(db, q.args[i], a.Read || !ignoresValue(q.cmd))
		return true
	})
	return db
}

// ignoresValue reports whether a command needs no more of its keys than their existence and TTL,
// unless an option makes it read them.
func ignoresValue(cmd *commands.Command) bool {
	switch cmd.Name {
	case "set", "setex", "psetex", "setnx", "mset", "msetnx", "del", "unlink", "exists":
		return true
	}
	return false
}

// restartable reports whether aborting a transaction undoes all effects of a command in it.
func restartable(cmd *commands.Command) bool {
	switch cmd.Full {
	case "select", "ping", "echo", "time", "publish", "spublish":
		return true
	case "script|load", "script|flush": // they also change the script cache
		return false
	}
	return cmd.Has(commands.Read | commands.Write)
}

// prepareIrreversible is called before a transaction that cannot be restarted once it has begun. It
// restarts the transaction now if its keys are on the disk or a script could exceed its budget, and
// makes the remaining reads blocking.
func (tx *transaction) prepareIrreversible() error {
	s := tx.s
	t := s.call.Txn
	if t == nil {
		if s.inLoop && s.mode == modeView && tx.reads {
			return commands.ErrOverrun
		}
		return nil
	}
	db := s.call.DB
	for _, q := range tx.queued {
		if s.inLoop && q.cmd.RunsScript() {
			return commands.ErrOverrun
		}
		db = eachKey(q, db, func(db int, key []byte, _ bool) {
			t.SelectDB(db)
			_, _, _ = t.Lookup(key) // errors are sticky
		})
	}
	t.SelectDB(s.call.DB)
	return t.ForbidRestart()
}
