package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"repld/internal/group/store"
	"repld/wal"
)

// scrubLog reads segments at the limited rate. The log passes their holes on to repairLog.
func (s *Scrubber) scrubLog(ctx context.Context, segments []wal.SegmentInfo) (failed error) {
	for _, seg := range segments {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		_, err := s.o.Store.Log.Scrub(ctx, seg.Seq, s.throttle)
		failed = errors.Join(failed, err)
	}
	return failed
}

// repairLog repairs the holes that a scrub or a reader finds, at once, until ctx ends.
func (s *Scrubber) repairLog(ctx context.Context) {
	var retry <-chan time.Time
	for wait := firstScrubRetry; ; {
		select {
		case <-s.o.Store.Log.NotifyDamage():
			wait = firstScrubRetry
		case <-retry:
			wait = min(2*wait, scrubRetry)
		case <-ctx.Done():
			return
		}
		var err error
		for _, seg := range s.o.Store.Log.Segments() {
			if !seg.Damaged.IsZero() {
				err = errors.Join(err, s.repairSegment(ctx, seg))
				if left := s.o.Wait - time.Since(seg.Damaged); left > 0 {
					wait = max(firstScrubRetry, min(wait, left))
				}
			}
		}
		if ctx.Err() == nil {
			s.report(inRepairing, err)
		}
		if err != nil || s.o.Store.Log.Damage() != nil {
			retry = time.After(wait)
		} else {
			clear(s.counted)
		}
	}
}

func (s *Scrubber) repairSegment(ctx context.Context, seg wal.SegmentInfo) error {
	for {
		hole, err := s.o.Store.Log.Scrub(ctx, seg.Seq, func(ctx context.Context, _ int) error { return ctx.Err() })
		if hole == nil || err != nil {
			return err
		}
		if !s.counted[hole.From] {
			s.counted[hole.From] = true
			s.updateStatus(func(st *ScrubStatus) { st.Found++ })
			s.o.Logger.Error("log is damaged", "hole", hole.String(), "found", hole.Found)
		}
		err = s.fillHole(ctx, *hole)
		if err != nil && ctx.Err() == nil {
			err = s.trimPast(seg, *hole, err)
		}
		if err != nil {
			return fmt.Errorf("log is damaged: %s: %w", hole, err)
		}
	}
}

// fillHole repairs a hole of the open log from the peers.
func (s *Scrubber) fillHole(ctx context.Context, hole wal.Hole) error {
	if hole.Empty() && s.fillHoleFrom(ctx, hole, "") == nil {
		return nil
	}
	err := errors.New("no other data node is connected")
	for _, p := range s.o.Peers.Mesh.Peers() {
		if p.Connected && slices.Contains(s.o.Peers.Data(), p.Name) {
			if err = s.fillHoleFrom(ctx, hole, p.Name); err == nil {
				break
			}
		}
	}
	return err
}

// trimPast quarantines the log up to a hole that could not be filled, once that is due.
func (s *Scrubber) trimPast(seg wal.SegmentInfo, hole wal.Hole, unfilled error) error {
	h := unfilledHole{first: seg.First, last: seg.Last, applied: s.o.Store.State.Applied().LSN}
	h.overdue = time.Since(seg.Damaged) >= s.o.Wait
	h.unarchived, h.blockedAt = s.o.Backlog()
	if why := h.reasonToKeep(); why != "" {
		return fmt.Errorf("%w; %s", unfilled, why)
	}
	if err := s.o.Store.TrimPastHole(hole); err != nil {
		return fmt.Errorf("no peer has sent the frames: %w", err)
	}
	s.o.Counter.raiseAlarm(fmt.Sprintf("the log was damaged (%s); its records up to LSN %d, which the state has, were moved to %s; "+
		"check the disk", hole, seg.Last, s.o.Store.Path(store.DivergedDir)))
	return nil
}

func (s *Scrubber) fillHoleFrom(ctx context.Context, hole wal.Hole, peer string) error {
	for {
		in := io.NopCloser(strings.NewReader(""))
		if !hole.Empty() {
			var err error
			if in, err = s.o.Peers.FetchFrames(ctx, peer, hole.From, hole.To.LSN); err != nil {
				return err
			}
		}
		err := errors.Join(s.o.Store.Log.Fill(hole, in, s.o.Store.Path(store.DivergedDir)), in.Close())
		if errors.Is(err, wal.ErrRoom) {
			if hole, err = s.o.Store.ExtendHole(hole); err == nil {
				continue
			}
		}
		if err == nil {
			s.updateStatus(func(st *ScrubStatus) { st.Repaired++ })
			s.o.Counter.record(hole, peer)
		}
		return err
	}
}
