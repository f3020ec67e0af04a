package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/drain"
)

func (a *app) promoteCmd() *cobra.Command {
	var req admin.PromoteRequest
	var target targetFlags
	var k int
	var yes bool
	cmd := &cobra.Command{
		Use:   "promote [NODE]",
		Short: "Make a standby the active after the active failed or became unreachable",
		Long: `Make NODE (default: the local node) the active in a new epoch. If the old active is still running,
it is fenced: none of its later writes is accepted. If it is healthy, use switchover instead.

To prove that no acknowledged write is missing, either the last active or all but k-1 members of the
sync set must be reachable. Otherwise the promotion is refused with exit code 5. --allow-data-loss
overrides this after confirmation (or --yes). NODE then first takes the records that the archive has
beyond its log, and the remaining loss is printed and recorded.

To undo a mistake, promote a lagged standby that has not applied it yet to a point in time, with
--to-lsn, --to-time or --before. This holds the node and asks for confirmation (or --yes); --plan
shows the records around the target. Every node quarantines the later records for replctl salvage.
The other nodes are rebuilt from NODE, which serves once one of them is ready, or at once and with a
single copy under --sync 0. --before matches effects on keys by pattern: SET, CLEAR, ANY, or DEL
(which also matches deleting all keys). Expiry and eviction never match. If a plan of the last day
had the same relative time, a run with --yes that would keep later records is refused. Applications
must stay stopped until the salvage has ended; replctl restore --keys gets keys back while they run.`,
		Example: "  replctl promote b --plan\n  replctl promote b\n  replctl promote c --before 'DEL user:*' --plan\n  replctl promote b --allow-data-loss --reason 'rack 2 burnt down'",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Node = args[0]
			}
			if cmd.Flags().Changed("sync") {
				req.Sync = &k
			}
			if err := target.fillRequest(&req, a.now()); err != nil {
				return err
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				if req.IsPointInTime() && !req.Plan {
					return a.offerKeyRestore(req, a.promoteToPointInTime(ctx, cmd, c, req, yes))
				}
				if req.AllowDataLoss && !req.Plan && !yes {
					if err := a.confirmLoss(ctx, c, req); err != nil {
						return err
					}
				}
				out, err := admin.Promote.Call(ctx, c, req, a.showProgress)
				if err := a.emitPromoteResult("promote", out, err); err != nil {
					return a.offerKeyRestore(req, err)
				}
				a.warnOfShippingGroups(ctx, c)
				if out.Moment != nil && a.format == formatTable {
					writeSalvageOfPromotion(a.out, cmd, "NAME", req.Before)
					fmt.Fprintf(a.out, "to roll back exactly this, run:\n  %s\n", pinnedPromotion(cmd, out.Moment.LSN))
				}
				return nil
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&req.Plan, "plan", false, "dry run: show what would happen")
	f.BoolVar(&req.AllowDataLoss, "allow-data-loss", false, "promote although acknowledged writes may be lost")
	f.BoolVar(&req.Bootstrap, "bootstrap", false, "start a new cluster even if some nodes are unreachable")
	f.IntVar(&k, "sync", 0, "number of synchronous standbys for this epoch; a lower one than sync.k ends when enough standbys have caught up (default: as configured)")
	f.StringVar(&req.Reason, "reason", "", "reason to record in the log of all nodes")
	f.BoolVar(&yes, "yes", false, "skip the confirmation for --allow-data-loss or a point-in-time promotion")
	f.BoolVar(&req.FormerUsers, "former-users", false, formerUsersHelp)
	target.register(f, "roll back to")
	f.Uint64Var((*uint64)(&target.after.lsn), "after", 0, "with --before: search only after this `LSN`")
	return cmd
}

// warnOfShippingGroups names the other groups of a log-shipping standby, each of which needs its
// own promotion.
func (a *app) warnOfShippingGroups(ctx context.Context, c *admin.Client) {
	names := a.otherGroups(ctx, c)
	statuses, errs := admin.StatusOfGroups(ctx, c.ForGroups(names), true)
	for i, name := range names {
		if errs[i] == nil && statuses[i].ShipSource() != "" {
			fmt.Fprintf(a.err, "WARNING: group %s still follows the archive; to promote it, repeat the command with --group %[1]s\n", name)
		}
	}
}

func (a *app) switchoverCmd() *cobra.Command {
	var req admin.SwitchoverRequest
	var at, off string
	var all, preferred bool
	cmd := &cobra.Command{
		Use:   "switchover [TO]",
		Short: "Move the active role to a standby without data loss",
		Long: `Switch over to TO (default: the best standby). The active pauses writes, TO catches up and takes
over in a new epoch, and writes resume there. No acknowledged write is lost. If TO fails or does not
catch up in time, the old active resumes.

With failover.take_back, the role later returns to the preferred node. --prefer makes TO that node.
--off suspends the failback to a node until it restarts, or a switchover names it.

--at schedules the switchover for a time of day (15:04) or a timestamp (2006-01-02T15:04:05Z) within
a week. The active keeps the schedule across restarts and shows it in status. When it is due, the
active checks again and retries for up to a minute. It is dropped if another node becomes active
first. Repeating the command is harmless; to change the time, use --cancel first.`,
		Example: "  replctl switchover\n  replctl switchover c --plan\n  replctl switchover c --at 03:30\n  replctl switchover --cancel\n  replctl switchover --all --off a     # before maintenance of a",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.To = args[0]
			}
			if req.Cancel && (req.Plan || at != "") {
				return usageError("--cancel cannot be combined with --plan or --at")
			}
			if at != "" {
				t, err := parseScheduleTime(at, a.now())
				if err != nil {
					return err
				}
				req.At = t
			}
			if (all && a.hasGroupFlag()) || (off != "" && off == req.To) {
				return usageError("--all cannot be combined with --group, and --off must differ from TO")
			}
			if preferred && (req.To == "" || at != "" || req.Cancel) {
				return usageError("--prefer needs TO, and cannot be combined with --at or --cancel")
			}
			ask := a.withClient
			if all {
				ask = func(ctx context.Context, fn func(context.Context, *admin.Client) error) error {
					return a.forEachGroupOf(ctx, off, fn)
				}
			}
			return ask(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				if off != "" && !req.Plan && !req.Cancel {
					drain.SuspendFailback(ctx, c, off, a.warn)
				}
				if done, err := a.activeIsElsewhere(ctx, c, off); done || err != nil {
					return err
				}
				out, err := admin.Switchover.Call(ctx, c, req, a.showProgress)
				if req.Cancel && err == nil {
					if out.Scheduled != nil {
						a.undrainActive(ctx, c)
					}
					return a.emit(map[string]bool{"cancelled": out.Scheduled != nil}, func(w io.Writer) { printCanceledSwitchover(w, out.Scheduled) })
				}
				if err == nil && out.Scheduled != nil {
					return a.emit(out, func(w io.Writer) { printScheduledSwitchover(w, out) })
				}
				if err := a.emitPromoteResult("switchover", out, err); err != nil || req.Plan {
					return err
				}
				if preferred {
					return prefer(ctx, c, out.Node)
				}
				a.noteFailback(ctx, c, out.Node)
				return nil
			})
		},
	}
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "dry run: show what would happen")
	cmd.Flags().StringVar(&req.Reason, "reason", "", "reason to record in the log of all nodes")
	cmd.Flags().BoolVar(&all, "all", false, "switch over every group, one at a time")
	cmd.Flags().StringVar(&off, "off", "", "switch over only if this `node` is the active, and suspend the failback to it")
	cmd.Flags().BoolVar(&preferred, "prefer", false, "make TO the preferred node, so that no failback reverses the switchover")
	cmd.Flags().StringVar(&at, "at", "", "schedule the switchover for this `time`")
	cmd.Flags().BoolVar(&req.Cancel, "cancel", false, "cancel a scheduled switchover")
	return cmd
}

func printScheduledSwitchover(w io.Writer, out admin.PromoteResult) {
	s, already := out.Scheduled, ""
	if out.Already {
		already = " already"
	}
	fmt.Fprintf(w, "scheduled%s: %s hands over to %s at %s; see replctl status, or cancel it with --cancel\n", already, s.From, s.TargetText(), s.At.UTC().Format(time.RFC3339))
}

func printCanceledSwitchover(w io.Writer, old *admin.ScheduledSwitchover) {
	if old == nil {
		fmt.Fprintln(w, "nothing was scheduled")
		return
	}
	fmt.Fprintf(w, "cancelled: the switchover to %s at %s\n", old.TargetText(), old.At.UTC().Format(time.RFC3339))
}

// parseScheduleTime parses a timestamp, or a time of day, which means its next occurrence.
func parseScheduleTime(text string, now time.Time) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, nil
	}
	for _, layout := range []string{"15:04", "15:04:05"} {
		d, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		t := time.Date(now.Year(), now.Month(), now.Day(), d.Hour(), d.Minute(), d.Second(), 0, now.Location())
		if !t.After(now) {
			t = t.AddDate(0, 0, 1)
		}
		return t, nil
	}
	return time.Time{}, usageError("--at %s: want a time like 15:04 or 2006-01-02T15:04:05Z", text)
}

func (a *app) demoteCmd() *cobra.Command {
	var req admin.DemoteRequest
	cmd := &cobra.Command{
		Use:     "demote [NODE]",
		Short:   "Make the active step down; the cluster then has no active",
		Example: "  replctl demote a --reason maintenance",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Node = args[0]
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				if _, err := admin.Demote.Call(ctx, c, req, a.showProgress); err != nil {
					return err
				}
				return a.emit(map[string]bool{"demoted": true}, func(w io.Writer) {
					fmt.Fprintln(w, "demoted: writes are refused until a node is promoted")
				})
			})
		},
	}
	cmd.Flags().StringVar(&req.Reason, "reason", "", "reason to record in the log of all nodes")
	return cmd
}

// confirmLoss shows the plan and asks the operator to type the cluster name. It fails without that
// confirmation.
func (a *app) confirmLoss(ctx context.Context, c *admin.Client, req admin.PromoteRequest) error {
	plan := req
	plan.Plan = true
	out, err := admin.Promote.Call(ctx, c, plan, a.showProgress)
	var fault *admin.Error
	if err != nil && (!errors.As(err, &fault) || fault.Code != admin.CodeRefused) {
		return err
	}
	st, err := c.Status(ctx, true)
	if err != nil {
		return err
	}
	printPromotePlan(a.err, out)
	fmt.Fprintf(a.err, "type the cluster's name, %s, to continue:\n", st.Cluster)
	answer, err := bufio.NewReader(a.in).ReadString('\n')
	if strings.TrimSpace(answer) == st.Cluster {
		return nil
	}
	if errors.Is(err, io.EOF) && answer == "" {
		return usageError("--allow-data-loss needs interactive confirmation, or --yes")
	}
	return usageError("not confirmed, nothing was changed")
}

// emitPromoteResult prints the outcome of a promotion, a switchover or a dry run.
func (a *app) emitPromoteResult(verb string, out admin.PromoteResult, err error) error {
	var fault *admin.Error
	switch {
	case err == nil:
	case !errors.As(err, &fault):
		return markOutcomeUnknown(err)
	case fault.Code != admin.CodeRefused:
		printNotes(a.err, out)
		printChanges(a.err, out)
		return err
	}
	if a.format != formatTable {
		if admin.ReasonOf(err) != "" {
			out.Refusals = admin.RefusalsOf(out, err)
		}
		if e := a.emit(out, nil); e != nil {
			return e
		}
		if err == nil && out.Plan && !out.Allowed {
			return exitSilently(exitRefused)
		}
		return err
	}
	switch {
	case err != nil:
		printRefusal(a.err, verb, out, err)
		return exitSilently(exitRefused)
	case out.PreviousSync != nil:
		syncChangeText(a.out, out)
		if out.Plan {
			printSteps(a.out, out)
		}
	case out.Plan:
		printPromotePlan(a.out, out)
		if !out.Allowed {
			return exitSilently(exitRefused)
		}
	case out.Already && len(out.Changes) > 0:
		fmt.Fprintf(a.out, "%s is already the active at epoch %d\n", out.Node, out.Epoch)
		printChanges(a.out, out)
	case out.Already:
		fmt.Fprintf(a.out, "%s is already the active at epoch %d, nothing was changed\n", out.Node, out.Epoch)
	default:
		printPromoteResult(a.out, out)
	}
	return nil
}

// markOutcomeUnknown adds to an error of the connection that the request may have run, unless the
// node could not be dialed.
func markOutcomeUnknown(err error) error {
	if dial := (*net.OpError)(nil); errors.As(err, &dial) && dial.Op == "dial" {
		return err
	}
	return fmt.Errorf("%w; the outcome is unknown: see replctl status", err)
}

// printNotes prints what the archive contributes, and any warnings.
func printNotes(w io.Writer, out admin.PromoteResult) {
	if out.ArchivedTo > 0 {
		fmt.Fprintf(w, "  from the archive: the records up to LSN %d\n", out.ArchivedTo)
	}
	for _, note := range out.Notes {
		fmt.Fprintf(w, "  note: %s\n", note)
	}
}

func printChanges(w io.Writer, out admin.PromoteResult) {
	for _, change := range out.Changes {
		fmt.Fprintf(w, "  changed: %s\n", change)
	}
}

// syncChangeText prints the result for a node that remains the active and changes only its sync
// set.
func syncChangeText(w io.Writer, out admin.PromoteResult) {
	stays := "stays"
	if out.Plan {
		stays = "would stay"
	}
	fmt.Fprintf(w, "%s %s the active at epoch %d\n  synchronous standbys: %s (before: %s)", out.Node, stays, out.Epoch, out.Sync, *out.PreviousSync)
	if out.Sync.K < out.PreviousSync.K {
		fmt.Fprint(w, "; sync.k applies again when the standbys return, or in the next epoch")
	}
	fmt.Fprintln(w)
	printNotes(w, out)
}

// excludedVotersText prints the voters that were excluded from the token's quorum.
func excludedVotersText(w io.Writer, out admin.PromoteResult) {
	if len(out.ExcludedVoters) > 0 {
		fmt.Fprintf(w, "  excluded voters: %s; %s is now the only voter. Never run them where they cannot reach %s. If they can, they rejoin automatically\n", strings.Join(out.ExcludedVoters, ", "), out.Node, out.Node)
	}
}

func printPromoteResult(w io.Writer, out admin.PromoteResult) {
	fmt.Fprintf(w, "%s is active at epoch %d (before: %d), after %.0f ms\n", out.Node, out.Epoch, out.Previous, out.Millis)
	if out.Source != "" || len(out.Notes) == 0 { // otherwise the answer with these figures was lost
		fmt.Fprintf(w, "  continues at LSN %d%s; replayed %s in %.2f s\n", out.From.LSN, logSourceText(out), plural.Count(out.Replay, "record"), out.ReplaySec)
	}
	fmt.Fprintf(w, "  synchronous standbys: %s\n", out.Sync)
	printNotes(w, out)
	printDataLoss(w, out)
	excludedVotersText(w, out)
	if m := out.Moment; m != nil {
		fmt.Fprintf(w, "  the history ends at LSN %d (%s); %s quarantined on this node; see replctl salvage list\n", m.LSN, m.Why, plural.Count(m.Quarantined, "record"))
	}
}

func printPromotePlan(w io.Writer, out admin.PromoteResult) {
	if out.Already && !out.Allowed && out.Epoch == out.Previous {
		fmt.Fprintf(w, "plan: %s would stay the active at epoch %d\n", out.Node, out.Epoch)
		fmt.Fprintf(w, "  synchronous standbys: %s\n", out.Sync)
		printPlanRefusal(w, out)
		return
	}
	fmt.Fprintf(w, "plan: %s would become active at epoch %d (now: %d)\n", out.Node, out.Epoch, out.Previous)
	fmt.Fprintf(w, "  continues at LSN %d%s; replays %s, about %.2f s\n", out.From.LSN, logSourceText(out), plural.Count(out.Replay, "record"), out.ReplaySec)
	fmt.Fprintf(w, "  synchronous standbys: %s\n", out.Sync)
	fmt.Fprintf(w, "  responded: %s; missing: %s\n", joinNames(out.Have), joinNames(out.Missing))
	recoveryTargetText(w, out.Moment)
	printNotes(w, out)
	printDataLoss(w, out)
	excludedVotersText(w, out)
	if out.WithoutActive != "" {
		fmt.Fprintf(w, "  %s\n", out.WithoutActive)
	}
	if out.Already && len(out.Steps) <= 1 {
		fmt.Fprintln(w, "  it is the active already: nothing would change")
	} else {
		printSteps(w, out)
	}
	if !out.Allowed {
		printPlanRefusal(w, out)
	}
}

func printPlanRefusal(w io.Writer, out admin.PromoteResult) {
	refusals := admin.RefusalsOf(out, nil)
	fmt.Fprintln(w, "  it would be REFUSED:")
	for _, r := range refusals {
		fmt.Fprintf(w, "    - %s\n", r.Fact)
	}
	printRemedies(w, refusals, admin.AllOverridable(refusals))
}

// printSteps prints the steps of a plan, and the consent that they require.
func printSteps(w io.Writer, out admin.PromoteResult) {
	for i, step := range out.Steps {
		fmt.Fprintf(w, "  step %d: %s\n", i+1, step.Text)
	}
	if out.Allowed && slices.Contains(out.Consent, admin.ConsentDataLoss) {
		fmt.Fprintln(w, "  requires --allow-data-loss")
	}
}

func logSourceText(out admin.PromoteResult) string {
	if out.Source == "" || out.Source == out.Node {
		return ""
	}
	return " with the log of " + out.Source
}

func printDataLoss(w io.Writer, out admin.PromoteResult) {
	switch {
	case out.LossSummary != "":
		fmt.Fprintf(w, "  data loss: %s\n", out.LossSummary)
	case out.LostTo > 0:
		fmt.Fprintf(w, "  data loss: LSN %d to %d\n", out.LostFrom, out.LostTo)
	case out.Allowed:
		fmt.Fprintln(w, "  data loss: none")
	}
}

func printRefusal(w io.Writer, verb string, out admin.PromoteResult, err error) {
	headline := verb + " refused"
	if len(out.Changes) == 0 {
		headline += ", nothing was changed"
	}
	refusals := admin.RefusalsOf(out, err)
	fmt.Fprintf(w, "%s:\n", headline)
	for _, r := range refusals {
		fmt.Fprintf(w, "  - %s\n", r.Fact)
	}
	printChanges(w, out)
	if len(out.Have)+len(out.Missing) > 0 {
		fmt.Fprintf(w, "responded: %s; missing: %s\n", joinNames(out.Have), joinNames(out.Missing))
	}
	printRemedies(w, refusals, verb == "promote" && admin.AllOverridable(refusals))
}

// printRemedies prints what to do about refusals. consentHelps says that --allow-data-loss lifts
// all of them.
func printRemedies(w io.Writer, refusals []admin.Refusal, consentHelps bool) {
	remedies := admin.Remedies(refusals)
	if consentHelps {
		remedies = append(remedies, "to see what would be lost, add --allow-data-loss --plan; to accept the loss, omit --plan")
	}
	if len(remedies) > 0 {
		fmt.Fprintln(w, "What to do:")
	}
	for _, remedy := range remedies {
		fmt.Fprintf(w, "  - %s\n", remedy)
	}
}
