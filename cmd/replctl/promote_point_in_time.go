package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// recoveryTargetFlags holds the flags of a point-in-time promotion.
type recoveryTargetFlags struct {
	lsn, after uint64
	time       string
	since      string
	before     string
	flags      *pflag.FlagSet
}

func (m *recoveryTargetFlags) register(f *pflag.FlagSet) {
	m.flags = f
	f.Uint64Var(&m.lsn, "to-lsn", 0, "roll back to this `LSN`; later records are quarantined")
	f.StringVar(&m.time, "to-time", "", "roll back to this `time`: RFC 3339, or a duration before now like 10m")
	f.StringVar(&m.before, "before", "", "roll back to just before the first record with a matching `effect`: 'DEL user:*', 'SET price:*', 'ANY tmp:*', CLEAR")
	f.Uint64Var(&m.after, "after", 0, "with --before: search only after this `LSN`")
	f.StringVar(&m.since, "since", "", "with --before: search only from this `time`; same format as --to-time")
}

// fillRequest validates the flags and copies them to req.
func (m *recoveryTargetFlags) fillRequest(req *admin.PromoteRequest, now time.Time) error {
	req.ToLSN, req.Before, req.After = wal.LSN(m.lsn), m.before, wal.LSN(m.after)
	for _, t := range []struct {
		flag, text string
		into       **time.Time
	}{{"--to-time", m.time, &req.ToTime}, {"--since", m.since, &req.AfterTime}} {
		at, err := parseTime(t.text, now)
		if err != nil {
			return usageError("%s: %v", t.flag, err)
		}
		if !at.IsZero() {
			*t.into = &at
		}
	}
	if m.lsn == 0 && m.flags.Changed("to-lsn") {
		return usageError("--to-lsn 0: the first record is 1")
	}
	if m.before != "" { // validate before the node is put on hold
		if _, err := predicate.Parse(m.before); err != nil {
			return usageError("--before: %v", err)
		}
	}
	given := 0
	for _, set := range []bool{m.lsn != 0, m.time != "", m.before != ""} {
		if set {
			given++
		}
	}
	if given > 1 {
		return usageError("--to-lsn, --to-time and --before: use only one of them")
	}
	if m.before == "" && (m.after != 0 || m.since != "") {
		return usageError("--after and --since require --before")
	}
	return nil
}

// promoteToPointInTime holds the node, so that it applies no more records while the operator
// decides, and promotes it after confirmation. After any failure the node stays on hold for another
// attempt. Its log then keeps growing, so a reminder is printed.
func (a *app) promoteToPointInTime(ctx context.Context, c *admin.Client, req admin.PromoteRequest, yes bool) error {
	held, err := admin.HoldReplay.Call(ctx, c, admin.HoldReplayRequest{Node: req.Node, Reason: "promotion to a moment"}, nil)
	if err != nil {
		return err
	}
	req, err = a.confirmRollback(ctx, c, req, yes)
	if err == nil {
		out, fault := admin.Promote.Call(ctx, c, req, a.showProgress)
		err = a.emitPromoteResult("promote", out, fault)
		if answer := (*admin.Error)(nil); fault != nil && (!errors.As(fault, &answer) || answer.Unanswered) {
			return err // the promotion may go on, and then ends the hold
		}
		if err == nil {
			a.warnOfShippingGroups(ctx, c)
		}
	}
	if err != nil {
		fmt.Fprintf(a.err, "%s is held: replay stays paused until you promote it or run replctl release %[1]s\n", held.Node)
	}
	return err
}

// confirmRollback shows the plan and asks the operator to type the last LSN to keep. It returns the
// request pinned to that LSN, so that the promotion matches the plan.
func (a *app) confirmRollback(ctx context.Context, c *admin.Client, req admin.PromoteRequest, yes bool) (admin.PromoteRequest, error) {
	plan := req
	plan.Plan = true
	out, err := admin.Promote.Call(ctx, c, plan, a.showProgress)
	if err != nil {
		printNotes(a.err, out)
		return req, err
	}
	if out.Moment == nil {
		return req, fmt.Errorf("the node at %s does not support point-in-time promotion", out.Node)
	}
	if !out.Allowed {
		printPromotePlan(a.err, out)
		return req, exitSilently(exitRefused)
	}
	req.AcceptCut, req.ToLSN, req.CutWhy = true, out.Moment.LSN, out.Moment.Why
	req.ToTime, req.Before, req.After, req.AfterTime = nil, "", 0, nil
	if yes {
		// The pinned request may not read the archive, and so would not repeat a note about it.
		printNotes(a.err, admin.PromoteResult{Notes: out.Notes})
		return req, nil
	}
	printPromotePlan(a.err, out)
	discarded := max(out.Moment.Quarantined, uint64(max(out.LostTo, out.Moment.LSN)-out.Moment.LSN))
	fmt.Fprintf(a.err, "This discards %s that clients saw acknowledged. To continue, type the last LSN to keep, %d:\n", plural.Count(discarded, "record"), out.Moment.LSN)
	answer, err := bufio.NewReader(a.in).ReadString('\n')
	if strings.TrimSpace(answer) == strconv.FormatUint(uint64(out.Moment.LSN), 10) {
		return req, nil
	}
	if errors.Is(err, io.EOF) && answer == "" {
		return req, usageError("a point-in-time promotion needs interactive confirmation, or --yes")
	}
	return req, usageError("not confirmed, no node was promoted")
}

// pinnedPromotion returns the command that runs a plan. A relative time would mean a later point by
// then.
func pinnedPromotion(plan *cobra.Command, target wal.LSN) commandLine {
	line := typedCommand(plan, "plan", "to-lsn", "to-time", "before", "after", "since")
	return line.with("--to-lsn", fmt.Sprint(target))
}

// recoveryTargetText prints the records around the recovery target.
func recoveryTargetText(w io.Writer, m *admin.RecoveryTarget) {
	if m == nil {
		return
	}
	fmt.Fprintf(w, "  the history ends at LSN %d, written at %s (%s)\n", m.LSN, m.Time.UTC().Format("2006-01-02T15:04:05.000Z"), m.Why)
	for _, r := range m.Around {
		mark := "keep   "
		if !r.Kept {
			mark = "DISCARD"
		}
		fmt.Fprintf(w, "    %s  %d  %s  %s\n", mark, r.LSN, r.Time.UTC().Format("15:04:05.000"), strings.Join(append([]string{kindText(r.Kind)}, r.Effects...), "  "))
	}
	fmt.Fprintf(w, "  to be quarantined: %s of this node's log", plural.Count(m.Quarantined, "record"))
	if m.Matched > 0 {
		fmt.Fprintf(w, ", of which %d match --before (%s)", m.Matched, plural.Count(m.MatchedEffects, "effect"))
	}
	fmt.Fprintln(w)
	if !m.Held {
		fmt.Fprintf(w, "  replay is at LSN %d and still running; pause it with replctl hold while you decide\n", m.Applied.LSN)
	}
}
