package purge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
)

const expireWhen = "once no restore, salvage or log-shipping standby needs that"

// backUp takes a backup of the rewritten state, and lists what the archive has from before it.
func (s *step) backUp(ctx context.Context) error {
	if s.UpTo < s.Target {
		return errors.New("the log is not archived; see replctl status")
	}
	if err := awaitPosition(ctx, s.o.Store.State.Applied, s.UpTo); err != nil {
		return err
	}
	s.say("taking a backup", 0)
	began := time.Now()
	b, err := s.o.Archiver.Backup(ctx, admin.BackupRequest{Note: archive.NotePurged},
		s.longProgress("taking a backup"))
	if err != nil {
		return err
	}
	if err := s.checkRewritten(ctx); err != nil {
		return err
	}
	ar, err := s.o.Archiver.Open(ctx)
	if err != nil {
		return err
	}
	progress := s.longProgress("reading the backup back")
	older, err := ar.OlderThan(ctx, b.ID, s.Target, archive.DefaultSalvage, func(p archive.Progress) {
		progress(admin.Event{Percent: 100 * float64(p.Bytes) / float64(max(p.Total, 1))})
	})
	if err != nil {
		return fmt.Errorf("check backup %s: %w", b.ID, err)
	}
	s.out.Remains = s.archiveRemnants(b.ID, older, s.archiveDate(time.Since(began)))
	return nil
}

// longProgress returns a function that passes on a percentage every few seconds.
func (s *step) longProgress(doing string) func(admin.Event) {
	last := time.Now()
	return func(e admin.Event) {
		if e.Percent > 0 && time.Since(last) > 5*time.Second {
			last = time.Now()
			s.say(doing, e.Percent)
		}
	}
}

// archiveDate returns when the schedule will have removed all that is in the archive now, or zero.
func (s *Service) archiveDate(backupTook time.Duration) time.Time {
	lifetime := archiveLifetime(s.o.Archive, backupTook)
	if lifetime == 0 || s.o.Archiver.ScheduleFails() {
		return time.Time{}
	}
	return s.o.Now().Add(lifetime).UTC().Truncate(time.Minute).Add(time.Minute)
}

// archiveRemnants lists what precedes a backup, in the order in which it can be removed.
func (s *Service) archiveRemnants(id string, older archive.Older, date time.Time) (all []admin.Remnant) {
	remnant := func(what, when string, args ...string) admin.Remnant {
		return admin.Remnant{Node: s.o.Node, What: what, When: when, Command: s.replctl(args...)}
	}
	for _, old := range older.Protected {
		all = append(all, remnant("the protected backup "+old+", and all log after it",
			"to let it expire", "backup", "protect", old, "--remove"))
	}
	rest := remnant("the backups and log in the archive before backup "+id,
		expireWhen, "backup", "expire", "--before", id, "--plan")
	if !older.SalvageUntil.IsZero() {
		rest.Command = append(rest.Command, "--keep-for-salvage", "0")
	}
	if older.Protected == nil && older.Manual == nil && older.Stuck == "" {
		rest.Until = date
	}
	all = append(all, rest)
	for _, n := range older.Generations {
		all = append(all, remnant(fmt.Sprintf("generation %d of the archive", n),
			expireWhen, "backup", "delete", "--generation", fmt.Sprint(n), "--plan"))
	}
	if older.Stuck != "" {
		all = append(all, s.untilNextPurge("in the archive, "+older.Stuck, "later"))
	}
	return all
}
