package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/base/datadir"
	"repld/internal/operate/admin"
	"repld/test/torture/history"
	"repld/test/torture/invariant"
	"repld/wal"
)

// porcupineLimit bounds the linearizability check of one key.
const porcupineLimit = 10 * time.Second

// finalCheck stops the load and runs the checks listed in the package comment. All nodes must be
// running without faults, and one must be active.
func (p *scenarioRun) finalCheck() error {
	if err := p.checkNodes(); err != nil {
		return err
	}
	if err := p.fleet.stop(); err != nil {
		return err
	}
	return p.checkLogs()
}

// checkNodes runs the checks that need running nodes.
func (p *scenarioRun) checkNodes() error {
	for _, l := range p.loads {
		l.stop()
	}
	if err := p.awaitCaughtUp(); err != nil {
		return err
	}
	return errors.Join(p.readBack(), p.verify())
}

// checkLogs runs the checks that need stopped nodes.
func (p *scenarioRun) checkLogs() error {
	dirs := map[string]string{}
	for _, n := range p.fleet.others("") {
		dirs[n.Name] = filepath.Join(n.Dir, datadir.Groups, cmp.Or(p.group, "default"))
	}
	whole, err := history.MergeLogs(dirs)
	if err != nil {
		return err
	}
	errs := []error{p.checkSingleActive(whole)}
	for _, l := range p.loads {
		errs = append(errs, p.checkHistories(l, whole), checkInvariants(l, whole))
	}
	return errors.Join(errs...)
}

// checkSingleActive checks that no two nodes committed at the same time (R2). It uses the
// observations of all clients, including those pinned to an old active.
func (p *scenarioRun) checkSingleActive(whole *history.Log) error {
	var txs []*history.Tx
	for _, l := range p.loads {
		txs = append(txs, l.order.All()...)
	}
	r := p.tenures.Check(whole, txs)
	p.log.Info("checked for split brain", "acked", r.Placed, "epochs", r.Epochs, "before_the_log", r.Before, "violations", len(r.Bad))
	var errs []error
	for _, bad := range r.Bad {
		errs = append(errs, errors.New(bad))
	}
	return errors.Join(errs...)
}

// readBack finishes all jobs and checks every ledger key and collection on the active.
func (p *scenarioRun) readBack() error {
	var errs []error
	for _, l := range p.loads {
		keys, err := l.ledger.Check(func(keys []string) ([]any, error) { return p.active.redis.MGet(p.ctx, keys...).Result() })
		errs = append(errs, err, keys.Err(), p.drainJobs(l))
		elements, err := l.elements.Check(func(in string) ([]string, bool, error) {
			found, ordered, err := elementsOf(p.ctx, p.active.redis, in)
			if history.IsDoneList(in) {
				p.row.Jobs += len(found)
			}
			return found, ordered, err
		})
		errs = append(errs, err, elements.Err())
		p.row.Lost += len(keys.Lost) + len(elements.Lost)
		p.row.Checked += l.elements.Len()
		p.log.Info("checked collection elements and jobs", "acked", elements.Acked, "unknown", elements.Unknown, "of_them_there", elements.Survived, "popped_unseen", elements.Unseen)
	}
	return errors.Join(errs...)
}

func firstFew(list []string) string { return strings.Join(list[:min(5, len(list))], "; ") }

// verify has the cluster compare its digests, as replctl verify does.
func (p *scenarioRun) verify() error {
	if len(p.fleet.order) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, 2*time.Minute)
	defer cancel()
	v, err := admin.Verify.Call(ctx, p.active.Admin(), admin.VerifyRequest{WaitSeconds: 60}, nil)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	if !v.OK {
		return fmt.Errorf("verify: replicas differ: %v %+v", v.Notes, v.Nodes)
	}
	return nil
}

// checkHistories checks the single-key operations and the transactions.
func (p *scenarioRun) checkHistories(l *load, whole *history.Log) error {
	var errs []error
	v := l.registers.Check(porcupineLimit)
	p.row.Checked += v.Ops
	for _, bad := range v.Bad {
		errs = append(errs, fmt.Errorf("not linearizable: %s", bad))
	}
	if len(v.Undecided) > 0 {
		errs = append(errs, fmt.Errorf("linearizability check timed out for %d keys after %v each: %s", len(v.Undecided), porcupineLimit, firstFew(v.Undecided)))
	}
	r := l.order.Check(whole)
	p.row.Checked += r.Replayed
	for _, bad := range r.Bad {
		errs = append(errs, errors.New(bad))
	}
	if r.Before > 0 {
		p.note("%d transactions were not replayed because they precede the start of the log (%v)", r.Before, whole.Start)
	}
	return errors.Join(errs...)
}

// checkInvariants passes the log and the clients' acks to the invariant checker that the
// simulations also use.
func checkInvariants(l *load, whole *history.Log) error {
	if whole.Start.LSN > 0 {
		return nil // the checker needs the log from its first record
	}
	c, log := invariant.New(), mergedLog{whole}
	for i := 0; i < len(whole.Records); {
		e := whole.Records[i].Epoch
		from := whole.Records[i].LSN - 1
		for i < len(whole.Records) && whole.Records[i].Epoch == e {
			i++
		}
		c.Committed(whole.Holders[e], e, log, from, whole.Records[i-1].LSN)
	}
	for _, t := range l.order.All() {
		if t.Outcome != history.OK || !t.Own {
			continue
		}
		e := whole.EpochOf(t.LSN)
		if holder := whole.Holders[e]; holder != t.Where {
			c.Fail("R2", "%s acked %s as LSN %d, which is in epoch %d, held by %q", t.Where, t.Token, t.LSN, e, holder)
		}
		c.Acked(t.Where, e, t.LSN, tokenHash(t.Token))
	}
	return c.Err()
}

// mergedLog adapts a history.Log to invariant.History.
type mergedLog struct{ *history.Log }

func (s mergedLog) Start() wal.Position { return s.Log.Start }

func (s mergedLog) PositionAt(lsn wal.LSN) (wal.Position, error) {
	at := s.Log.Start
	for _, f := range s.Log.Frames {
		if f.End.LSN > lsn {
			break
		}
		at = f.End
	}
	return at, nil
}

func (s mergedLog) Frames(after, to wal.LSN) (frames []invariant.Frame) {
	for _, f := range s.Log.Frames {
		if f.First <= after || f.End.LSN > to {
			continue
		}
		x := invariant.Frame{Prev: f.Prev, First: f.First, End: f.End}
		for lsn := f.First; lsn <= f.End.LSN; lsn++ {
			x.Records = append(x.Records, recordHash(s.Log.Records[lsn-1]))
		}
		frames = append(frames, x)
	}
	return frames
}

// recordHash returns the hash of the transaction token in a record, or 0 if there is none.
func recordHash(r history.Record) uint64 {
	for _, e := range r.Effects {
		if token, _, ok := strings.Cut(e.Value, "|"); ok {
			return tokenHash(token)
		}
	}
	return 0
}

func tokenHash(token string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(token))
	return h.Sum64()
}
