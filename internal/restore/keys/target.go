package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/operate/table"
	"repld/internal/recovery"
	"repld/internal/restore"
)

// findTargets leaves out the groups that have no target, unless those are all.
func (r *Run) findTargets(ctx context.Context) error {
	all, failures := r.Result.Groups, make([]error, len(r.Result.Groups))
	r.Result.Groups = nil
	for i, g := range all {
		req := r.searchOf(g)
		req.Ago = r.o.Ago
		if failures[i] = r.findTarget(ctx, g, req); failures[i] == nil {
			r.Result.Groups = append(r.Result.Groups, g)
		}
	}
	for _, err := range failures {
		if admin.ReasonOf(err) == restore.ReasonLaterThanPlan {
			return err
		}
	}
	if r.Result.Groups == nil {
		return errors.Join(failures...)
	}
	for i, err := range failures {
		if reason := admin.ReasonOf(err); reason == admin.ReasonNoMatch || reason == admin.ReasonTargetTooOld {
			// Its log has to reach back only to the mistake in the others.
			if found := r.bursts(); found != nil {
				req := r.searchOf(all[i])
				req.Since = found[0].First
				err = cmp.Or(r.findTarget(ctx, all[i], req), err)
			}
		}
		switch reason := admin.ReasonOf(err); {
		case reason == admin.ReasonNoMatch && (r.o.AfterByGroup == nil || r.namesRemoval()):
			r.Result.NoMatch = append(r.Result.NoMatch, all[i].Group)
			if r.namesRemoval() {
				r.Result.Others = append(r.Result.Others, all[i])
			}
		case reason == admin.ReasonTargetTooOld:
			// For the commands: the range that was given, or an empty one that its log does not
			// have.
			req := r.searchOf(all[i])
			all[i].Target.LSN = cmp.Or(req.After, 1)
			all[i].Target.Mistake.LastLSN = cmp.Or(req.Through, all[i].Target.LSN)
			r.addTooOld(all[i], err)
		case err != nil:
			return err
		}
	}
	return r.keepToCommonEnd(ctx)
}

// keepToCommonEnd bridges a pause in one group during which the mistake has gone on in another. It
// only checks a group whose matches all follow the mistake, or --replace would discard good values.
func (r *Run) keepToCommonEnd(ctx context.Context) error {
	if r.o.hasEnd() || !r.namesRemoval() {
		return nil
	}
	common, _ := r.bursts().FirstSeries()
	for _, g := range slices.Clone(r.Result.Groups) {
		own := g.Target.Mistake
		if own.First.After(common.Last) {
			r.Result.Groups = slices.DeleteFunc(r.Result.Groups, func(other *Group) bool { return other == g })
			r.Result.Others = append(r.Result.Others, g)
			continue
		}
		if g.Target.Later == 0 || !common.Last.After(own.Last) {
			continue
		}
		req := r.searchOf(g)
		req.After = g.Target.LSN
		req.Until = common.Last
		if err := r.findTarget(ctx, g, req); err != nil {
			return err
		}
	}
	return nil
}

func (r *Run) searchOf(g *Group) admin.KeyTargetRequest {
	return admin.KeyTargetRequest{
		Start: g.Start, Keys: r.o.Patterns, ToLSN: r.o.ToLSN, ToTime: r.o.ToTime, Before: r.o.Before,
		After: cmp.Or(r.o.AfterByGroup[g.Group], r.o.After), Since: r.o.Since, Databases: r.o.Databases,
		Through: cmp.Or(r.o.ThroughByGroup[g.Group], r.o.Through), Until: r.o.Until,
		Revision: admin.KeyRestoreRevision, Plan: r.o.Plan,
	}
}

func (r *Run) findTarget(ctx context.Context, g *Group, req admin.KeyTargetRequest) (err error) {
	g.Target, err = admin.FindKeyTarget.Call(ctx, g.client, req, r.progressOf(g))
	return r.inGroup(g.Group, err)
}

// bursts returns the matches of all groups, by time. Some overlap.
func (r *Run) bursts() (all recovery.Bursts) {
	for _, g := range r.allGroups() {
		all = append(all, g.Target.Matches...)
		if g.Target.Mistake.Records > 0 { // Matches may lack parts of it
			all = append(all, g.Target.Mistake)
		}
	}
	slices.SortFunc(all, func(a, b admin.Burst) int { return a.First.Compare(b.First) })
	return all
}

// checkMatches refuses to guess which of several matches is the mistake (R36).
func (r *Run) checkMatches() error {
	if r.o.HasStart || !r.bursts().AreFarApart() {
		return nil
	}
	var text strings.Builder
	r.writeMatches(&text)
	return admin.RefusedErrorf("nothing was changed: the matches of %q are far apart in time, so the first "+
		"may not be the mistake\n%ssay where the mistake begins, with --since TIME or --after LSN; "+
		"replctl log grep lists the changes of a key", r.o.Before, text.String())
}

const endInDoubt = "the matches go on for over a minute, and so may include routine deletions; " +
	"say where the mistake ends, with --until TIME or --through LSN"

func (r *Run) endIsInDoubt() bool {
	series, _ := r.bursts().FirstSeries()
	return r.namesRemoval() && !r.o.hasEnd() && recovery.MayBeRoutine(series)
}

// matchesSince returns the time from which matches count in all groups, although the range begins
// later.
func (r *Run) matchesSince() time.Time {
	times := []time.Time{r.deletionsSince()}
	switch hasAfter := r.o.After != 0 || r.o.AfterByGroup != nil; {
	case r.o.Since.IsZero():
	case hasAfter:
		times = append(times, r.o.Since)
	default:
		times = append(times, r.o.Since.Add(-recovery.LookBack))
	}
	for _, g := range r.allGroups() {
		if g.Target.Earlier != nil {
			times = append(times, g.Target.Earlier[0].First)
		}
	}
	return slices.MinFunc(times, time.Time.Compare)
}

func hasEarlier(g *Group) bool { return g.Target.Earlier != nil }

// beginsInSeries reports whether a match before the range leads to its first without a pause.
func (r *Run) beginsInSeries() bool {
	return r.inAnyGroup(func(g *Group) bool {
		earlier := g.Target.Earlier
		return earlier != nil && recovery.Continues(earlier[len(earlier)-1].Last, r.bursts()[0].First)
	})
}

// writeRange warns of what may be wrong with the ends of the mistake.
func (r *Run) writeRange(w io.Writer) {
	var later uint64
	for _, g := range r.Result.Groups {
		later += g.Target.Later
	}
	for _, g := range r.Result.Others {
		later += g.Target.Mistake.Records + g.Target.Later
	}
	if !r.inAnyGroup(hasEarlier) && later == 0 && !r.bursts().AreFarApart() {
		return
	}
	fmt.Fprintf(w, "the matches of %q, with those that count before the range:\n", r.o.Before)
	r.writeMatches(w)
	if r.beginsInSeries() {
		fmt.Fprintln(w, "WARNING: the range begins IN THE MIDST OF A SERIES of matches; if the earlier ones "+
			"are part of the mistake, their keys DO NOT RETURN, so give an earlier --since or --after")
	}
	switch _, hasPause := r.bursts().FirstSeries(); {
	case r.endIsInDoubt():
		fmt.Fprintln(w, "WARNING:", endInDoubt)
	case r.namesRemoval() && later > 0:
		fmt.Fprintf(w, "WARNING: the matches go on after the end of the mistake, with %s; their keys "+
			"DO NOT RETURN without a later --until or --through\n", plural.Count(later, "record"))
	case !r.namesRemoval() && r.bursts().AreFarApart(), hasPause && !r.o.hasEnd():
		fmt.Fprintln(w, "WARNING: the matches are far apart in time, so the first may not be the mistake")
	}
}

// writeMatches prints a table of the matches, by time.
func (r *Run) writeMatches(w io.Writer) {
	type groupBurst struct {
		admin.Burst
		group string
	}
	var all []groupBurst
	isCut := false
	for _, g := range r.allGroups() {
		for _, b := range slices.Concat(g.Target.Earlier, g.Target.Matches) {
			all = append(all, groupBurst{b, g.Group})
		}
		isCut = isCut || len(g.Target.Matches) == recovery.MaxBursts
	}
	slices.SortStableFunc(all, func(a, b groupBurst) int { return a.First.Compare(b.First) })
	var rows [][]string
	for _, b := range all {
		rows = append(rows, []string{
			b.First.Format(time.RFC3339Nano), b.Last.Format(time.RFC3339Nano), b.group,
			fmt.Sprintf("%d-%d", b.FirstLSN, b.LastLSN), fmt.Sprint(b.Records), fmt.Sprint(b.Effects), fmt.Sprint(b.Flushes),
		})
	}
	table.Write(w, []string{"FROM", "TO", "GROUP", "LSNS", ">RECORDS", ">MATCHES", ">FLUSHES"}, rows)
	if isCut {
		fmt.Fprintln(w, "… between the first and the last, only the largest are listed")
	}
}

func (r *Run) writeTarget(w io.Writer, g *Group) {
	t := g.Target
	fmt.Fprintf(w, "the target of group %s is LSN %d", g.Group, t.LSN)
	if !t.Time.IsZero() {
		fmt.Fprintf(w, ", written at %s", t.Time.Format(time.RFC3339Nano))
	}
	if t.Databases != nil {
		fmt.Fprintf(w, ", in database %s", joinNumbers(t.Databases))
	}
	fmt.Fprintln(w)
	if m := t.Mistake; r.namesRemoval() {
		fmt.Fprintf(w, "  the mistake is %s matching %q; each key returns as it was before its removal\n",
			plural.Count(m.Records, "record"), r.o.Before)
		fmt.Fprintf(w, "    first: LSN %d, written at %s (to move it: --since or --after)\n",
			m.FirstLSN, m.First.Format(time.RFC3339Nano))
		fmt.Fprintf(w, "    last:  LSN %d, written at %s (to move it: --until or --through)\n",
			m.LastLSN, m.Last.Format(time.RFC3339Nano))
	} else if len(t.Matches) > 0 {
		fmt.Fprintf(w, "  that is just before the match of %q at %s\n",
			r.o.Before, t.Matches[0].First.Format(time.RFC3339Nano))
	}
	if t.Flush {
		fmt.Fprintln(w, "  the first match is a flush")
	}
	for _, part := range t.Unsearched {
		fmt.Fprintf(w, "  WARNING: %s\n", escape.Line(part))
	}
}
