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
	"repld/internal/torture/history"
	"repld/internal/torture/invariant"
	"repld/wal"
)

// porcupineLimit bounds the judgement of one key.
const porcupineLimit = 10 * time.Second

// judge ends the load and holds everything that every scenario has to hold (see the package comment). The nodes must run, unhurt, and one of them be the active.
func (p *play) judge() error {
	if err := p.judgeNodes(); err != nil {
		return err
	}
	if err := p.fleet.stop(); err != nil {
		return err
	}
	return p.judgeLogs()
}

// judgeNodes is the part for which the nodes run.
func (p *play) judgeNodes() error {
	for _, l := range p.loads {
		l.stop()
	}
	if err := p.caughtUp(); err != nil {
		return err
	}
	return errors.Join(p.readBack(), p.verify())
}

// judgeLogs is the part for which they have ended.
func (p *play) judgeLogs() error {
	dirs := map[string]string{}
	for _, n := range p.fleet.others("") {
		dirs[n.name] = filepath.Join(n.data, datadir.Groups, cmp.Or(p.group, "default"))
	}
	whole, err := history.Stitch(dirs)
	if err != nil {
		return err
	}
	errs := []error{p.twoActives(whole)}
	for _, l := range p.loads {
		errs = append(errs, p.histories(l, whole), invariants(l, whole))
	}
	return errors.Join(errs...)
}

// twoActives holds that no two nodes committed in overlapping time (R2), as the clients of all loads together saw it: those that followed the active, and those that stayed.
func (p *play) twoActives(whole *history.Log) error {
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

// readBack reads every key of the ledgers, and every collection, from the active, when all jobs are done.
func (p *play) readBack() error {
	var errs []error
	for _, l := range p.loads {
		keys, err := l.ledger.Check(func(keys []string) ([]any, error) { return p.active.redis.MGet(p.ctx, keys...).Result() })
		errs = append(errs, err, keys.Err(), p.doJobs(l))
		elements, err := l.elements.Check(func(in string) ([]string, bool, error) {
			found, ordered, err := elementsOf(p.ctx, p.active.redis, in)
			if history.Done(in) {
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

func few(list []string) string { return strings.Join(list[:min(5, len(list))], "; ") }

// verify has the cluster compare its digests, as replctl verify does.
func (p *play) verify() error {
	if len(p.fleet.order) == 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(p.ctx, 2*time.Minute)
	defer cancel()
	v, err := p.active.admin.Verify(ctx, admin.VerifyRequest{WaitSeconds: 60}, nil)
	if err != nil {
		return fmt.Errorf("verify: %w", err)
	}
	if !v.OK {
		return fmt.Errorf("verify: replicas differ: %v %+v", v.Notes, v.Nodes)
	}
	return nil
}

// histories judges registers and transactions.
func (p *play) histories(l *load, whole *history.Log) error {
	var errs []error
	v := l.registers.Check(porcupineLimit)
	p.row.Checked += v.Ops
	for _, bad := range v.Bad {
		errs = append(errs, fmt.Errorf("not linearizable: %s", bad))
	}
	if len(v.Undecided) > 0 {
		errs = append(errs, fmt.Errorf("linearizability check timed out for %d keys after %v each: %s", len(v.Undecided), porcupineLimit, few(v.Undecided)))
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

// invariants tells the checker that all layers share what the clients saw and the log says.
func invariants(l *load, whole *history.Log) error {
	if whole.Start.LSN > 0 {
		return nil // the checker follows a group from its first record on
	}
	c, log := invariant.New(), stitched{whole}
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
		c.Acked(t.Where, e, t.LSN, number(t.Token))
	}
	return c.Err()
}

// stitched is the log as the checker reads it.
type stitched struct{ *history.Log }

func (s stitched) Start() wal.Position { return s.Log.Start }

func (s stitched) PositionAt(lsn wal.LSN) (wal.Position, error) {
	at := s.Log.Start
	for _, f := range s.Log.Frames {
		if f.End.LSN > lsn {
			break
		}
		at = f.End
	}
	return at, nil
}

func (s stitched) Frames(after, to wal.LSN) (frames []invariant.Frame) {
	for _, f := range s.Log.Frames {
		if f.First <= after || f.End.LSN > to {
			continue
		}
		x := invariant.Frame{Prev: f.Prev, First: f.First, End: f.End}
		for lsn := f.First; lsn <= f.End.LSN; lsn++ {
			x.Records = append(x.Records, numberOf(s.Log.Records[lsn-1]))
		}
		frames = append(frames, x)
	}
	return frames
}

// numberOf stands for the content of a record: that of a transaction's token; 0 for other records.
func numberOf(r history.Record) uint64 {
	for _, e := range r.Effects {
		if token, _, ok := strings.Cut(e.Value, "|"); ok {
			return number(token)
		}
	}
	return 0
}

func number(token string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(token))
	return h.Sum64()
}
