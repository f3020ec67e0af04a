package salvage

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/cmdline"
	"repld/internal/redis/backend"
	"repld/wal"
)

// WriteBlock refuses the writes of clients between a rollback and its salvage; see [rules.Awaited].
// The methods that take a record are called under the sequencer's lock.
type WriteBlock struct {
	Cluster, Group string
	// Restore is the last one of the group, if this node has taken part in it. Each such node can
	// store its ranges, so they survive the loss of the first active.
	Restore admin.Branch

	isLifted bool // in this epoch, so that a write need not read the setting
}

// unknownRanges stands for the ranges of a setting that cannot be decoded. Writes then stay
// refused until it is given up like any other range, which replaces the setting.
const unknownRanges = "unknown-ranges"

// read returns what the group awaits, and whether the state lacks some of that.
func (b *WriteBlock) read(state kv.Settings) (_ rules.Awaited, isNew bool, _ error) {
	value, _, err := state.Setting(rules.AwaitedSetting)
	stored, invalid := rules.DecodeAwaited(value)
	if invalid != nil {
		stored = rules.Awaited{Cluster: b.Cluster, History: b.Restore.History}
		stored.Ranges = []admin.AwaitedRange{{Name: unknownRanges}}
	}
	awaited := stored.With(b.Cluster, b.Restore)
	return awaited, awaited.History != "" && awaited.History != stored.History, err
}

// BeginEpoch stores the ranges of a new restore, in a record that precedes those of clients.
func (b *WriteBlock) BeginEpoch(t *kv.Txn) error {
	awaited, isNew, err := b.read(t)
	b.isLifted = err == nil && len(awaited.Ranges) == 0
	if err != nil || !isNew {
		return err
	}
	return t.StoreSetting(rules.AwaitedSetting, awaited.Encode())
}

// Check refuses a client's write while a salvage is awaited. It is called under the sequencer's
// lock. Clients do not retry the code MISCONF by themselves, and do not take it for a failover.
func (b *WriteBlock) Check(record kv.Settings) error {
	if b.isLifted {
		return nil
	}
	why, err := b.Describe(record)
	if b.isLifted = err == nil && why == ""; err != nil || b.isLifted {
		return err
	}
	return backend.Errorf("MISCONF", "Nothing was written: %s", why)
}

// Describe says why writes are refused and what ends that, or returns "".
func (b *WriteBlock) Describe(state kv.Settings) (string, error) {
	awaited, _, err := b.read(state)
	if err != nil || len(awaited.Ranges) == 0 {
		return "", err
	}
	r := awaited.Ranges[0]
	command := func(verb string) cmdline.Line {
		return cmdline.Line{"replctl", "salvage", verb, b.Group + "/" + r.Name}
	}
	if r.Name == unknownRanges {
		return fmt.Sprintf("the setting %s cannot be decoded, so a restore may have undone writes that are "+
			"not salvaged; apply those of `replctl salvage list`, and then accept new ones with `%s`",
			rules.AwaitedSetting, command("give-up")), nil
	}
	apply, how := command("apply"), "to reapply them, add --except for the mistake, if it is in this group, to"
	if r.Except != "" {
		apply, how = apply.With("--except", r.Except), "to reapply them, run"
	}
	return fmt.Sprintf("a restore has undone writes, and new ones are refused until those are salvaged; "+
		"%s `%s`; to give them up, run `%s`", how, apply, command("give-up")), nil
}

// lift ends the wait for the range that has one of the names, and reports whether there was one.
func (b *WriteBlock) lift(t *kv.Txn, names ...string) (bool, error) {
	awaited, _, err := b.read(t)
	if err != nil || !slices.ContainsFunc(awaited.Ranges, rules.IsNamed(names...)) {
		return false, err
	}
	t.CountAsDeletion() // so that a full disk cannot prevent it
	return true, t.StoreSetting(rules.AwaitedSetting, awaited.Without(names...).Encode())
}

// rangeNames returns the names under which the group may await the job's range.
func (s *job) rangeNames() []string {
	return []string{s.req.Name, wal.DivergedName(s.suffix.from, s.suffix.to)}
}

// command returns the command that repeats the job.
func (s *job) command() string {
	line := cmdline.Line{"replctl", "salvage", "apply", s.o.Block.Group + "/" + s.req.Name}
	for _, except := range s.req.Exceptions() {
		line = line.With("--except", except)
	}
	if s.req.Keys != "*" || s.req.Resolve != "" {
		for _, pattern := range append([]string{s.req.Keys}, s.req.MoreKeys...) {
			line = line.With("--keys", pattern)
		}
	}
	if s.req.Resolve != "" {
		line = line.With("--resolve", string(s.req.Resolve))
	}
	return line.String()
}

// updateUnfinished passes [admin.AwaitedRange.Unfinished] through fn, if the range is awaited.
func (s *job) updateUnfinished(t *kv.Txn, fn func(string) string) error {
	awaited, _, err := s.o.Block.read(t)
	i := slices.IndexFunc(awaited.Ranges, rules.IsNamed(s.rangeNames()...))
	if err != nil || i < 0 {
		return err
	}
	r := &awaited.Ranges[i]
	if next := fn(r.Unfinished); next != r.Unfinished {
		r.Unfinished = next
		return t.StoreSetting(rules.AwaitedSetting, awaited.Encode())
	}
	return nil
}

// markUnfinished is for a record that writes only a part of a [component].
func (s *job) markUnfinished(t *kv.Txn) error {
	return s.updateUnfinished(t, func(earlier string) string { return cmp.Or(earlier, s.command()) })
}

// endWait lifts the block of the range if the job has dealt with all of its keys, and adds to the
// result whether clients can write.
func (s *job) endWait(ctx context.Context) error {
	hasAllKeys := s.req.Apply && s.req.Keys == "*" && s.req.Resolve == ""
	finish := func(command string) string {
		if hasAllKeys || (s.req.Apply && command == s.command()) {
			return ""
		}
		return command
	}
	_, err := s.runTxn(ctx, func(t *kv.Txn) (err error) {
		if s.req.GiveUp && !s.req.Force {
			err = s.checkFinished(t)
		}
		if err == nil && (s.req.GiveUp || (hasAllKeys && s.result.InTransactions == 0)) {
			s.result.WasAwaited, err = s.o.Block.lift(t, s.rangeNames()...)
		}
		if err == nil {
			err = s.updateUnfinished(t, finish)
		}
		if err == nil {
			s.result.WritesRefused, err = s.o.Block.Describe(t)
		}
		return err
	})
	return err
}

// checkFinished refuses to give up a range while clients would build on parts of transactions.
func (s *job) checkFinished(state kv.Settings) error {
	awaited, _, err := s.o.Block.read(state)
	i := slices.IndexFunc(awaited.Ranges, rules.IsNamed(s.rangeNames()...))
	if err != nil || i < 0 || awaited.Ranges[i].Unfinished == "" {
		return err
	}
	return admin.RefusedErrorf("nothing was changed: a salvage of %s has not ended, and may have applied "+
		"transactions in part; to complete it, run `%s`; only if that cannot succeed, accept those parts "+
		"with --force", s.req.Name, awaited.Ranges[i].Unfinished)
}

// giveUp needs neither the records nor the archive, so it works when a salvage does not.
func (s *job) giveUp(ctx context.Context) error {
	err := s.endWait(ctx)
	if err == nil && !s.result.WasAwaited && s.result.WritesRefused != "" {
		return admin.UsageErrorf("the group does not wait for %s: %s", s.req.Name, s.result.WritesRefused)
	}
	return err
}
