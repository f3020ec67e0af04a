//go:build integration

package sealing

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"testing"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/test/support/faultfs"
	"repld/test/support/testenv"
	"repld/wal"
)

// R9, R28, R31: after a power failure at any operation of prepare, seal, commit and install, both
// nodes open the former history or the restored one, and no record is gone. A prepared state is
// whole or absent, and present after a commit (R35).
func TestPowerFailureAtEachOperation(t *testing.T) {
	for _, shard := range []bool{false, true} {
		for _, stopped := range []bool{false, true} {
			t.Run(fmt.Sprintf("shard=%t,stopped=%t", shard, stopped), func(t *testing.T) {
				if stopped {
					testenv.Long(t)
					crashStoppedRestore(newPair(t, shard))
					return
				}
				crashRunningRestore(newPair(t, shard))
			})
		}
	}
}

// eachCrash calls check with the disks as a power failure in work can leave them.
func (p *pair) eachCrash(work func(), check func(crashed *pair, operation int) error) {
	clock := p.disks["a"].Clock()
	first := clock.Now()
	work()
	for n := first; n <= clock.Now(); n++ {
		policies := []faultfs.Policy{faultfs.Nothing(), faultfs.Everything(), faultfs.Random(uint64(n))}
		for _, policy := range policies {
			// Pebble relies on the order of changes in its directory.
			policy = policy.InOrder(func(dir string) bool {
				return filepath.Base(dir) == datadir.State || filepath.Base(dir) == unfinishedName
			})
			if err := check(p.crash(n, policy), n); err != nil {
				p.t.Fatalf("before operation %d of %d, %s: %v", n-first, clock.Now()-first, policy, err)
			}
		}
	}
	p.t.Logf("%d operations", clock.Now()-first)
}

func crashRunningRestore(p *pair) {
	p.build(p.dirs("a").Restoring(), p.request())
	var reported, aborts int
	p.eachCrash(func() {
		p.prepare() // before the copy is complete, so the seal extends it
		p.commit()
		reported = p.disks["a"].Clock().Now()
		p.must(errors.Join(p.enter("b"), p.enter("a")))
	}, func(p *pair, operation int) error {
		restored, err := p.restart()
		if err != nil || restored {
			return cmp.Or(err, p.checkMovedFiles(), p.checkPrepared(p.dirs("a").Data))
		}
		if aborts++; operation >= reported {
			return errors.New("a reported commit is undone")
		}
		_, err = p.prepared(p.dirs("a").Restoring())
		return err
	})
	if aborts == 0 {
		p.t.Error("no crash has aborted the restore")
	}
}

func crashStoppedRestore(p *pair) {
	data, request := p.dirs("a").Data, p.request()
	p.eachCrash(func() {
		p.build(data, request)
		p.must(errors.Join(p.enter("a"), p.enter("b")))
	}, func(p *pair, _ int) error {
		marked, err := durable.Exists(p.disks["a"], filepath.Join(data, datadir.Restoring))
		p.must(err)
		if marked { // the node refuses to start, and the operator repeats the command
			p.build(data, request)
		}
		requested := p.dirs("a").History(data) != oldHistory
		restored, err := p.restart()
		if err == nil && restored != requested {
			return errors.New("the request is not carried out")
		}
		return err
	})
}

// restart starts both nodes, and checks that they agree.
func (p *pair) restart() (restored bool, err error) {
	for _, node := range []string{"a", "b"} { // real nodes do this at the same time
		_, err := p.nodes[node].liftSeals(p.t.Context())
		p.must(err)
	}
	if err := errors.Join(p.enter("a"), p.enter("b"), p.checkKept("a", 1), p.checkKept("b", 3)); err != nil {
		return false, err
	}
	a, b := p.dirs("a"), p.dirs("b")
	want := a.History(a.Data)
	restored = want != oldHistory
	if restored && p.shard {
		want = "" // it waits for an invitation
	}
	if got := b.History(b.Data); got != want {
		return false, fmt.Errorf("b opens the history %q, want %q", got, want)
	}
	if !restored {
		return false, nil
	}
	return true, p.checkRestored()
}

// checkKept requires a whole copy of the former history on a node.
func (p *pair) checkKept(node string, end wal.LSN) error {
	d := p.dirs(node)
	if unfinished, err := d.Unfinished(); unfinished || err != nil {
		return errors.Join(err, fmt.Errorf("%s has not completed a move", node))
	}
	aside, err := d.Aside()
	for _, dir := range append(aside, d.Data) {
		log, logErr := d.ReadLog(dir, nil)
		if d.History(dir) == oldHistory && log.End.LSN == end {
			_, idErr := datadir.ReadIdentity(d.FS, dir)
			return errors.Join(logErr, idErr)
		}
	}
	return errors.Join(err, fmt.Errorf("%s has lost its former copy", node))
}

func (p *pair) checkRestored() error {
	d := p.dirs("a")
	record, state, err := d.Record(d.Data)
	if err != nil || state != rules.Committed || record.Branch == nil {
		return errors.Join(err, fmt.Errorf("a has the record %+v", record))
	}
	b := record.Branch
	id, idErr := datadir.ReadIdentity(d.FS, d.Data)
	log, logErr := d.ReadLog(d.Data, nil)
	applied, stateErr := kv.ReadPosition(d.FS, filepath.Join(d.Files(d.Data), datadir.State))
	saved, savedErr := wal.ListDiverged(d.FS, filepath.Join(d.Files(d.Data), datadir.Diverged))
	// The archive ends at LSN 1, so the quarantined records begin before the undone one.
	if len(saved) != 1 || saved[0].From.LSN != 1 || b.Saved != wal.DivergedName(applied, saved[0].To) {
		savedErr = errors.Join(savedErr, fmt.Errorf("%+v is quarantined for %+v", saved, b))
	}
	if id.Node != "a" || applied.LSN != 2 || log.End != applied || b.Writes != 1 || d.Epoch(d.Data) != b.Epoch {
		err = fmt.Errorf("the copy of %s has the state %s and the log %s after %+v", id.Node, applied, log.End, b)
	}
	return errors.Join(idErr, logErr, stateErr, savedErr, err)
}

func (p *pair) checkMovedFiles() error {
	for node, disk := range p.disks {
		path, err := p.dirs(node).MovedFile()
		p.must(err)
		if _, err := disk.Stat(path); err != nil {
			return err
		}
	}
	return nil
}
