package sealing

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"repld/internal/base/durable"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/restore/copies"
)

// question is the request of callAsk.
type question struct {
	Seal *rules.Seal `json:"seal,omitempty"` // nil in a preview
	// Brief asks only for the history and its branch.
	Brief bool `json:"brief,omitempty"`
	// Archive asks that the log be archived without delay.
	Archive bool `json:"archive,omitempty"`
	copies.Query

	onProgress func() // may be nil
}

// answer describes the group on this node. With a seal, the description holds until that is lifted.
func (s *Service) answer(ctx context.Context, q question) (a rules.Answer, err error) {
	if q.Archive {
		s.archiveAwaited.Store(new(time.Now()))
	}
	switch {
	case q.Brief:
		return s.briefAnswer(ctx)
	case q.Seal == nil:
		s.describeOpenGroup(ctx, &a)
		if q.After == 0 {
			a.Archived = s.archivedEnd(ctx, q.Source)
		}
		err = s.describe(&a, q)
	default:
		err = s.updateLedger(func(l rules.Ledger) rules.Ledger { return l.Seal(*q.Seal) })
		if err == nil {
			err = s.whileClosed(ctx, func() error { return s.describe(&a, q) })
		}
	}
	return a, err
}

func (s *Service) briefAnswer(ctx context.Context) (a rules.Answer, _ error) {
	history := s.o.History(s.o.Data)
	a.Copies = []rules.Copy{{History: history}}
	for _, dir := range []string{s.o.Restored(), s.o.Data} {
		record, _ := rules.ReadRecord(s.o.FS, dir) // a start reports damage
		a.Branch = cmp.Or(a.Branch, record.Branch)
	}
	g := s.open.Load()
	a.Copies[0].HasData = g != nil && g.own(ctx).End.LSN > 0
	if a.Branch != nil {
		a.Copies = append(a.Copies, rules.Copy{History: a.Branch.History, HasData: true})
	}
	l, err := s.ledger()
	a.Plans = recentPlans(l, history)
	if next := l.Successor; next != nil {
		a.Branch = cmp.Or(a.Branch, next.Branch)
	}
	return a, err
}

func (s *Service) describeOpenGroup(ctx context.Context, a *rules.Answer) {
	if g := s.open.Load(); g != nil {
		own := g.own(ctx)
		a.Committed = own.Committed
		a.Serving = own.Role == admin.RoleActive && own.NotServing == ""
	}
	if s.o.Directory != nil {
		a.Serving = s.o.Directory.Serves(s.o.Group)
	}
}

// describe adds what is on the disk to a.
func (s *Service) describe(a *rules.Answer, q question) error {
	l, err := s.ledger()
	if err != nil {
		return err
	}
	if err := s.readCopies(a, q, l.GivenUp); err != nil {
		a.Unreadable = err.Error()
	}
	a.Scanned = true
	a.ApplyDelay = s.o.ApplyDelay
	a.Quarantined = s.o.Quarantined()
	if usage, err := s.o.FS.GetDiskUsage(s.o.Home()); err == nil {
		planned := durable.DirBytes(s.o.FS, s.o.Planned()) // it gives way to any other state
		a.FreeBytes = new(max(0, int64(usage.AvailBytes)+planned-s.o.CopyOverhead))
	}
	if all := s.o.Checkpoints(); all != nil && slices.Contains(q.Source, s.o.History(s.o.Data)) {
		a.Checkpoint = all[0].Position.LSN
	}
	a.Seals = l.Seals
	a.Attempts = l.Attempts()
	a.Members = s.o.Peers.LastMembers(s.o.Group)
	if m, err := s.o.Members(s.o.Data); err == nil && !s.o.Shard {
		a.Membership = rules.Membership{
			Epoch: m.Epoch, Change: m.Change, Roster: m.Roster.Without(m.Hearsay...), Left: m.Left,
		}
	}
	if next := l.Successor; next != nil && next.History == s.o.History(s.o.Data) {
		a.Branch = next.Branch
		awaited := func(node string) bool { return slices.Contains(next.Absent, node) }
		a.Membership.Left = slices.DeleteFunc(a.Membership.Left, awaited)
	}
	a.ACLFile, err = copies.ReadACLFile(s.o.ACLFile)
	return err
}

// readCopies adds the group's copy to a, and those of the source that have been moved aside.
func (s *Service) readCopies(a *rules.Answer, q question, givenUp []string) error {
	aside, failure := s.o.Aside()
	for _, dir := range append([]string{s.o.Data, s.o.Restored()}, aside...) {
		c := rules.Copy{History: s.o.History(dir)}
		_, state, err := s.o.Record(dir)
		hasServed := err != nil || state == rules.Committed || state == rules.Replaced
		if hasServed && q.Seal != nil {
			a.Epoch = max(a.Epoch, s.o.Epoch(dir))
		}
		wanted := slices.Contains(q.Source, c.History) && !slices.Contains(givenUp, filepath.Base(dir))
		if slices.Contains(aside, dir) && !wanted {
			continue
		}
		if hasServed {
			c, err = s.describeCopy(dir, q)
			failure = errors.Join(failure, err)
		}
		a.Epoch = max(a.Epoch, c.End.Epoch)
		a.Copies = append(a.Copies, c)
	}
	return failure
}

func (s *Service) describeCopy(dir string, q question) (rules.Copy, error) {
	scan := copies.Scan{Query: q.Query, OnFrame: q.onProgress}
	previewed, _ := s.described.LoadAndDelete(dir)
	if q.Seal != nil {
		scan.Earlier, _ = previewed.(*copies.Description)
		return s.o.DescribeClosed(dir, scan)
	}
	c, err := s.o.Describe(dir, scan)
	if err != nil {
		return c, err
	}
	s.described.Store(dir, &copies.Description{Query: q.Query, Copy: c})
	if g := s.open.Load(); g != nil && g.UserRows != nil && dir == s.o.Data {
		s.o.AddUserRows(&c, dir, q.Query, g.UserRows)
	}
	return c, nil
}
