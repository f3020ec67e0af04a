package reshard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"repld/internal/base/plural"
	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// startComparison compares the pair's slots with the source's in the background. The exact page
// that pull.Cursor follows must be the last one that was written.
func (f *follower) startComparison(ctx context.Context, pull protocol.Pull, round protocol.Round) error {
	sn, err := f.takeSnapshot()
	if err != nil {
		return err
	}
	if _, _, err := f.progress(sn); err != nil { // another pair has restarted the copy
		sn.close()
		return err
	}
	f.comparing.Store(true)
	f.comparisons.Go(func() {
		defer f.comparing.Store(false)
		differ, err := f.differingSlots(ctx, sn, pull)
		sn.close()
		f.concludeComparison(round, differ, err)
	})
	return nil
}

// differingSlots returns a refusal if the digests cannot be computed. After any other error the
// comparison can start again.
func (f *follower) differingSlots(ctx context.Context, sn snapshot, pull protocol.Pull) ([]slots.Slot, error) {
	var own, theirs []kv.SlotDigest
	// The source gives up a snapshot that nobody asks for, so ask while computing.
	err := inParallel(ctx, func(ctx context.Context) (err error) {
		if own, err = sn.SlotDigests(ctx, nil, f.filter(&pull)); err != nil && ctx.Err() == nil {
			return refusef("compute the digests: %v", err)
		}
		return err
	}, func(ctx context.Context) error {
		for {
			pull.CheckRate = f.checkRate()
			reply, err := f.call(ctx, protocol.KindDigest, pull)
			if theirs = reply.Digests; protocol.CodeOf(err) != protocol.CodePending {
				return err
			}
		}
	})
	if err != nil {
		return nil, err
	}
	return differences(own, theirs), nil
}

// differences returns the slots whose digests differ or are missing on one side, in order.
func differences(a, b []kv.SlotDigest) []slots.Slot {
	unmatched := map[slots.Slot]kv.SlotDigest{}
	for _, d := range a {
		unmatched[d.Slot] = d
	}
	for _, d := range b {
		if other, ok := unmatched[d.Slot]; ok && other == d {
			delete(unmatched, d.Slot)
		} else {
			unmatched[d.Slot] = d
		}
	}
	return slices.Sorted(maps.Keys(unmatched))
}

func (f *follower) concludeComparison(round protocol.Round, differ []slots.Slot, err error) {
	switch {
	case len(differ) > 0:
		err = refusef("the keys differ in %s, such as %d. Please report this; replctl reshard abort and start copy them again",
			plural.Count(uint64(len(differ)), "slot"), differ[0])
	case err == nil:
		err = f.write("target/checked", func(t *kv.Txn) error {
			_, p, err := f.progress(t)
			if p.Checked = round; err != nil {
				return err
			}
			return storeSetting(t, progressSetting(f.source.Name), p)
		})
		if err != nil && !errors.Is(err, errStalePage) { // such as on a full disk
			err = refusef("store the result: %v", err)
		}
	}
	f.pairs.edit(f.source.Name, func(s *pairStatus) {
		switch s.differ = differ; {
		case err == nil:
			s.concluded, s.failure = round, ""
		case protocol.CodeOf(err) == protocol.CodeRefused:
			s.concluded, s.failure = round, err.Error()
		}
	})
}

// catchUpTimeout is how long a check or a cut-over waits for an exact page.
const catchUpTimeout = 30 * time.Second

// checkOutcome reports whether all pairs of the target g have passed a round, or that one cannot.
func (tm *term) checkOutcome(g *protocol.GroupState, round protocol.Round) (bool, error) {
	waited := time.Since(tm.pairs.demand().roundAt)
	for _, p := range g.Pairs {
		switch status := tm.pairs.get(p.Source); {
		case p.Checked >= round:
		case status.concluded >= round && status.failure != "":
			return false, refusef("source %s: %s", p.Source, status.failure)
		case min(waited, time.Since(status.exactAt)) >= catchUpTimeout:
			return false, errBehind(p)
		}
	}
	return isChecked(g, round), nil
}

func errBehind(p protocol.PairState) error {
	why := fmt.Sprintf("it does not keep up, and is %s behind", plural.Count(p.Behind, "record"))
	switch {
	case p.Problem != "":
		why = p.Problem
	case !p.Scanned:
		why = "it has not read all keys yet"
	}
	return refusef("the copy of source %s has not caught up within %v: %s; see replctl reshard status",
		p.Source, catchUpTimeout, why)
}
