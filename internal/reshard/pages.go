package reshard

import (
	"context"
	"errors"
	"slices"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/base/slots"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// mayRead returns an error unless the source serves this pull or digest request. It does so for as
// long as it runs, because a target may lose data and need it again.
func mayRead(m protocol.SourceMark, req protocol.Request) error {
	switch {
	case slices.Contains(m.Ended, req.ID):
		return errEnded
	case m.ID != req.ID:
		return errStranger
	case m.To.Group(req.Pull.For) == nil:
		return refusef("%s has no group %s", m.To.Name, req.Pull.For)
	}
	return nil
}

// servePage answers a pull.
func (tm *term) servePage(ctx context.Context, req protocol.Request) (protocol.Reply, error) {
	pull := req.Pull
	// Targets begin before the sources are attached, so the first pull may come early.
	known := func(m *marks) bool { return !errors.Is(mayRead(m.source, req), errStranger) }
	if pull.Cursor.Log.LSN == 0 && !tm.awaitMarks(ctx, known) {
		return protocol.Reply{}, errStopped(ctx, "the coordinator")
	}
	if err := mayRead(tm.marks.Load().source, req); err != nil {
		return protocol.Reply{}, err
	}
	tm.readers.keepLog(pull.For, pull.Cursor.Log.LSN)
	if !tm.pacePage(ctx, pull) {
		return protocol.Reply{}, errStopped(ctx, "the rate limit")
	}
	sn, err := tm.takeSnapshot()
	if err != nil {
		return protocol.Reply{}, err
	}
	reply, err := tm.buildPage(sn, req)
	if err == nil && pull.Check && reply.Page.Exact {
		tm.startDigests(sn, pull)
	} else {
		sn.close()
	}
	return reply, err
}

func (tm *term) buildPage(sn snapshot, req protocol.Request) (protocol.Reply, error) {
	var mark protocol.SourceMark // only a seal in the snapshot proves that no write follows it
	if err := readSetting(sn, protocol.SourceSetting, &mark); err != nil {
		return protocol.Reply{}, err
	}
	if err := mayRead(mark, req); err != nil {
		return protocol.Reply{}, err
	}
	page, err := sn.CopyPage(tm.o.Log, req.Pull.Cursor, tm.filter(req.Pull), maxBulk(req.Pull.Rate))
	if errors.Is(err, kv.ErrCopyRestart) {
		return protocol.Reply{}, protocol.Errorf(protocol.CodeRestart, "%v", err)
	} else if err != nil {
		return protocol.Reply{}, err
	}
	if req.Pull.Cursor.Log.LSN == 0 {
		tm.readers.keepLog(req.Pull.For, page.Next.Log.LSN)
	}
	tm.readers.charge(req.Pull.Rate, page.BulkBytes)
	described := &protocol.Page{Next: page.Next, Exact: page.Exact, Behind: uint64(sn.Position().LSN - page.Next.Log.LSN)}
	if page.Exact {
		described.Sealed = sealOf(mark)
	}
	return protocol.Reply{Page: described, Data: page.Ops}, nil
}

// maxBulk returns how many bytes a page may read for the scan at a rate, or 0 for no limit. Large
// pages would keep the average rate, but stall the source's clients in bursts. Small ones would
// miss it, because each takes a round trip and a commit.
func maxBulk(rate int64) int {
	const pagesPerSecond, least, most = 5, 16 << 10, 1 << 30
	if rate == 0 {
		return 0
	}
	return int(min(max(rate/pagesPerSecond, least), most))
}

func (s *Service) filter(p *protocol.Pull) kv.CopyFilter {
	return kv.CopyFilter{Slots: slots.NewSet(p.Slots...), Databases: p.Databases, Shared: p.Shared, Setting: s.o.IsReplicated}
}

const (
	// gatherWrites lets writes accumulate after an exact page, since each page costs a snapshot.
	gatherWrites = 100 * time.Millisecond
	// awaitWrite is how long a pull waits for a source that has nothing new.
	awaitWrite = time.Second
)

// pacePage waits until the next page is due. It returns false if ctx ends first.
func (tm *term) pacePage(ctx context.Context, pull *protocol.Pull) bool {
	switch c := pull.Cursor; {
	case c.Key != nil && c.Key.ByScan, !c.Scanned && c.Key == nil && c.Log == c.Seen:
		// The rate limits only the scan, which does not run while the log is behind.
		tm.sleepUnlessSealed(ctx, tm.readers.charge(pull.Rate, 0))
	case c.Key == nil && c.Skip == 0 && c.Log == c.Seen && !pull.Hurry:
		tm.sleepUnlessSealed(ctx, gatherWrites)
		committed := tm.o.Committed()
		if tm.o.Log.End() == c.Log {
			sleep.AtMost(ctx, awaitWrite, committed)
		}
		if at, err := tm.appliedPosition(); err == nil && at == c.Log {
			_ = tm.awaitApplied(ctx) // without it, the page is only empty
		}
		return true
	}
	return ctx.Err() == nil
}

func (tm *term) sleepUnlessSealed(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	tm.awaitMarks(ctx, func(m *marks) bool { return sealOf(m.source) != 0 })
}
