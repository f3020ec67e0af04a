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

// scrubLog scrubs and repairs segments. It returns those in which damage remains.
func (s *Scrubber) scrubLog(ctx context.Context, segments []wal.SegmentInfo) (damaged []wal.SegmentInfo, err error) {
	for _, seg := range segments {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if remains := s.scrubSegment(ctx, seg.Seq); remains != nil {
			damaged, err = append(damaged, seg), errors.Join(err, remains)
		}
	}
	if err == nil {
		clear(s.refusedSince)
	}
	return damaged, err
}

func (s *Scrubber) scrubSegment(ctx context.Context, seq uint64) error {
	for {
		hole, err := s.o.Store.Log.Scrub(ctx, seq, s.throttle)
		if hole == nil || err != nil {
			return err
		}
		if err := s.repairHole(ctx, *hole); err != nil {
			return fmt.Errorf("log is damaged: %s: %w", hole, err)
		}
	}
}

// repairHole fills a hole of the open log from a peer, or else trims the log past it.
func (s *Scrubber) repairHole(ctx context.Context, hole wal.Hole) error {
	s.updateStatus(func(st *ScrubStatus) { st.Found++ })
	s.o.Logger.Error("log is damaged", "hole", hole.String(), "found", hole.Found)
	if hole.Empty() && s.fillHoleFrom(ctx, hole, "") == nil {
		return nil
	}
	var failure error
	mayHave := slices.Clone(s.o.Peers.Data())
	for _, p := range s.o.Peers.Mesh.Peers() {
		i := slices.Index(mayHave, p.Name)
		if i < 0 || !p.Connected {
			continue
		}
		err := s.fillHoleFrom(ctx, hole, p.Name)
		switch {
		case err == nil:
			return nil
		case lacksFrames(err):
			mayHave = slices.Delete(mayHave, i, i+1)
		default:
			failure = err
		}
	}
	if len(mayHave) > 0 {
		delete(s.refusedSince, hole.From)
		return errors.Join(fmt.Errorf("waiting for the frames from %s", strings.Join(mayHave, " or ")), failure)
	}
	return s.trimPast(hole)
}

// trimPast gives up on a hole that all peers have refused for ScrubOptions.Wait, in which they may
// repair their own logs. The archiver and a rejoining node cannot get past a hole.
func (s *Scrubber) trimPast(hole wal.Hole) error {
	if s.refusedSince[hole.From].IsZero() {
		s.refusedSince[hole.From] = time.Now()
	}
	if time.Since(s.refusedSince[hole.From]) < s.o.Wait {
		return errors.New("no peer has the frames")
	}
	if err := s.o.Store.TrimPastHole(hole); err != nil {
		return fmt.Errorf("no peer has the frames: %w", err)
	}
	s.o.Counter.raiseAlarm(fmt.Sprintf("the log was damaged (%s) and now begins after LSN %d; no key is affected; check the disk",
		hole, s.o.Store.Log.Start().LSN))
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
