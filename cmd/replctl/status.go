package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
	"repld/internal/operate/escape"
	"repld/internal/operate/health"
)

func (a *app) statusCmd() *cobra.Command {
	var every int
	var local, ping bool
	cmd := &cobra.Command{
		Use:   "status [GROUP]",
		Short: "Show roles, replication lag, alarms and failover readiness",
		Long: `Show all nodes of the cluster as the local node sees them. With several groups, show one line per
group, or the details of GROUP. The output begins with a verdict, unless --local is given, and the alarms.

  EPOCH      epoch that the node follows or holds
  DURABLE    last LSN on its disk
  COMMITTED  last LSN that it knows to be durable on enough nodes
  APPLIED    last LSN applied to its state
  LAG        replication lag in records, bytes and seconds; then records received but not applied
  LINK       replication state: connecting, probe, stream, snapshot
  SYNC       yes: synchronous standby; no: in the sync set but not in sync; -: not in the sync set

An ALARM line ends with the name under which docs/reference/alarms.md gives its cause and fix.

The exit code is 0, 3 (degraded, including when automatic failover is blocked or the active cannot
serve) or 4 (no active).
A log-shipping standby needs no active: the exit code is 0 while it follows its archive.
With --local, 4 means only that this node is not the active; --ping is the health check.`,
		Example: "  replctl status\n  replctl status --watch 2\n  replctl status -o json | jq .at_risk",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			a.group = cmp.Or(append(args, a.group)...)
			return a.withNode(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				if ping {
					_, err := c.Groups(ctx) // any node answers this, whatever its role
					return err
				}
				if every > 0 {
					return a.watchStatus(ctx, c, local, time.Duration(every)*time.Second)
				}
				code, err := a.printStatus(ctx, c, local)
				return cmp.Or(err, exitSilently(code))
			})
		},
	}
	cmd.Flags().IntVarP(&every, "watch", "w", 0, "refresh at this interval in `seconds` until interrupted")
	cmd.Flags().BoolVar(&local, "local", false, "show only the local node, without contacting its peers")
	cmd.Flags().BoolVar(&ping, "ping", false, "print nothing, and exit with 0 if the node responds: a health check for containers")
	return cmd
}

// printStatus prints the status once and returns its exit code.
func (a *app) printStatus(ctx context.Context, c *admin.Client, local bool) (int, error) {
	names, err := a.groupsToVisit(ctx, c)
	if err != nil {
		return 0, err
	}
	if names != nil {
		return a.printGroupsOverview(ctx, c, names, local)
	}
	st, err := c.Status(ctx, local)
	if err != nil {
		return 0, err
	}
	st.Remedies = remediesFor(a.group, st.Remedies)
	return statusExitCode(st), a.emit(st, func(w io.Writer) { statusText(w, st, local) })
}

// statusForText removes from a local status the conclusions that need the active's answer. It
// names the active if the node streams from it. A group of one node has no failover to assess.
func statusForText(st admin.ClusterStatus, local bool) admin.ClusterStatus {
	if !local && len(st.Nodes) == 1 && st.Nodes[0].Node == st.Active {
		st.AtRisk.Statement = "does not apply to a single node"
	}
	if !local || !st.LacksActive() || len(st.Nodes) != 1 {
		return st
	}
	st.Active, st.Alarms, st.AtRisk = "unknown with --local", nil, admin.DataAtRisk{}
	if n := st.Nodes[0]; n.Link == "stream" && n.Source == n.Holder {
		st.Active = n.Holder
	}
	return st
}

// watchStatus prints the status repeatedly. If the node is unreachable, it prints the error and
// retries.
func (a *app) watchStatus(ctx context.Context, c *admin.Client, local bool, every time.Duration) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if a.format == formatTable {
			fmt.Fprintf(a.out, "\n%s\n", a.now().Format(time.TimeOnly))
		}
		if _, err := a.printStatus(ctx, c, local); err != nil {
			fmt.Fprintln(a.err, "replctl:", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// statusText prints the status of one group. A single node's answer supports no verdict.
func statusText(w io.Writer, st admin.ClusterStatus, local bool) {
	var verdicts []string
	if !local {
		verdicts = []string{health.Judge(st).Sentence}
	}
	st = statusForText(st, local)
	printOpening(w, verdicts, alarms(st))
	statusTable(w, st)
}

// printOpening prints the first paragraph of a status.
func printOpening(w io.Writer, verdicts, alarms []string) {
	for _, text := range verdicts {
		fmt.Fprintln(w, escape.Line(text))
	}
	for _, text := range alarms {
		fmt.Fprintf(w, "ALARM %s\n", escape.Line(text))
	}
	if len(verdicts)+len(alarms) > 0 {
		fmt.Fprintln(w)
	}
}

func statusTable(w io.Writer, st admin.ClusterStatus) {
	active := dashIfEmpty(st.Active)
	switch {
	case st.LacksActive():
		active = "none"
	case st.Active == "":
		active = "none: it follows the archive of " + st.ShipSource()
	}
	if st.Group != "" {
		fmt.Fprintf(w, "group %s of ", st.Group)
	}
	fmt.Fprintf(w, "cluster %s, epoch %d, active %s (reported by %s)\n\n", st.Cluster, st.Epoch, active, st.ReportedBy)
	rows := make([][]string, 0, len(st.Nodes))
	for _, n := range st.Nodes {
		rows = append(rows, statusRow(st, n))
	}
	writeTable(w, []string{"NODE", "ROLE", "MODE", ">EPOCH", ">DURABLE", ">COMMITTED", ">APPLIED", "LAG", "LINK", "SYNC"}, rows)
	fmt.Fprintln(w)
	for _, n := range st.Nodes {
		if n.Error != "" {
			fmt.Fprintf(w, "no status from %s: %s\n", n.Node, escape.Line(n.Error))
		}
	}
	switch {
	case len(st.Sync.Members) > 0 || st.Sync.K > 0:
		fmt.Fprintf(w, "synchronous standbys: %s (version %d)\n", st.Sync, st.Sync.Version)
	case st.Epoch == 0 || st.Sync.Version == 0 && st.LacksActive():
		fmt.Fprintln(w, "synchronous standbys: not known until a node is promoted")
	default:
		fmt.Fprintln(w, "synchronous standbys: none; writes are acknowledged once the active has them")
	}
	if st.Slots != "" {
		_, _ = fmt.Fprintf(w, "hash slots: %s\n", st.Slots)
	}
	agentsText(w, st)
	failoverText(w, st)
	lastVerifyText(w, st)
	recoveryText(w, st)
	drillText(w, st)
	stateVersionText(w, st)
	if st.AtRisk.Statement != "" {
		fmt.Fprintf(w, "data loss on failover: %s\n", st.AtRisk.Statement)
	}
	takeOverText(w, st)
	for _, text := range limitWarnings(st) {
		fmt.Fprintf(w, "warning: %s\n", text)
	}
	for _, text := range statusNotes(st) {
		fmt.Fprintf(w, "note: %s\n", text)
	}
	printResumeSteps(w, "to resume writes", st.Remedies)
}

// agentsText prints the agents, if there are any. Each connects to every data node that it reaches,
// so the node with the most is asked.
func agentsText(w io.Writer, st admin.ClusterStatus) {
	most, releases := 0, []string(nil)
	for _, n := range st.Nodes {
		agents := admin.ValueOrZero(n.Load).Agents
		total, parts := 0, []string(nil)
		for _, release := range slices.Sorted(maps.Keys(agents)) {
			total += agents[release]
			parts = append(parts, fmt.Sprintf("%d of release %s", agents[release], escape.Line(release)))
		}
		if total > most {
			most, releases = total, parts
		}
	}
	if most > 0 {
		fmt.Fprintf(w, "agents: %d (%s)\n", most, strings.Join(releases, ", "))
	}
}

func printResumeSteps(w io.Writer, heading string, remedies []string) {
	if len(remedies) > 0 {
		_, _ = fmt.Fprintf(w, "%s:\n  - %s\n", heading, strings.Join(remedies, "\n  - or "))
	}
}

// remediesFor adds the flag that selects group, unless that is "", to the commands in remedies.
func remediesFor(group string, remedies []string) (named []string) {
	for _, text := range remedies {
		if group != "" && strings.Contains(text, "replctl ") {
			text += " --group " + group
		}
		named = append(named, text)
	}
	return named
}

// takeOverText prints which nodes would take over automatically and which an operator can promote.
// A blocked automatic failover is reported as an alarm instead.
func takeOverText(w io.Writer, st admin.ClusterStatus) {
	t := st.TakeOver
	if t != nil && st.Active != "" && len(t.Successors) > 0 {
		successors := strings.Join(t.Successors, " or ")
		if len(t.Awaits) > 0 {
			successors = fmt.Sprintf("%s, once %s has caught up", t.Successors[0], strings.Join(t.Awaits, " or "))
		}
		fmt.Fprintf(w, "would take over automatically: %s\n", successors)
	}
	if who := st.AtRisk.Promotable; len(who) > 0 {
		fmt.Fprintf(w, "can be promoted without data loss: %s\n", strings.Join(who, ", "))
	} else if t != nil && len(t.Why) > 0 && (st.Active == "" || !t.Enabled) {
		fmt.Fprintf(w, "can be promoted without data loss: none (%s)\n", strings.Join(t.Why, "; "))
	}
}

func statusRow(st admin.ClusterStatus, n admin.NodeStatus) []string {
	if n.Error != "" {
		return []string{n.Node, "?", dashIfEmpty(n.Mode), "?", "?", "?", "?", "?", "-", syncColumn(st, n)}
	}
	mode := dashIfEmpty(n.Mode)
	if n.ApplyDelay > 0 {
		mode += " " + n.ApplyDelay.String()
	}
	lag, link := lagText(n.Lag), dashIfEmpty(n.Link)
	if n.Role == admin.RoleActive {
		lag, link = "-", "-"
	} else if committed := highestCommitted(st); n.Role == admin.RoleStandby && n.Link != "stream" && lag == "0" && committed > n.Durable.LSN {
		lag = fmt.Sprintf("%d rec", committed-n.Durable.LSN)
	}
	role := n.Role
	if n.Blank {
		role += " (empty)"
	}
	num := func(v uint64) string { return fmt.Sprint(v) }
	if n.Role == admin.RoleWitness { // it has no log
		return []string{n.Node, role, mode, num(uint64(n.Epoch)), "-", "-", "-", "-", link, "-"}
	}
	return []string{n.Node, role, mode, num(uint64(n.Epoch)), num(uint64(n.Durable.LSN)), num(uint64(n.Committed)), num(uint64(n.Applied.LSN)),
		lag, link, syncColumn(st, n)}
}

func lagText(l admin.Lag) string {
	text := "0"
	if l.Records > 0 || l.Bytes > 0 {
		text = fmt.Sprintf("%d rec, %s, %.1f s", l.Records, bytesize.Format(l.Bytes), l.Seconds)
	}
	if l.ApplyRecords > 0 {
		text += fmt.Sprintf("; not applied %d rec, %.1f s", l.ApplyRecords, l.ApplySeconds)
	}
	return text
}

// syncColumn returns the SYNC column: whether the active counts the node's acknowledgements.
func syncColumn(st admin.ClusterStatus, n admin.NodeStatus) string {
	if n.Node == st.Active || !st.Sync.Has(n.Node) {
		return "-"
	}
	if st.Active != "" && len(st.Nodes) == 1 {
		return "?" // only the active knows, and it was not asked
	}
	for _, other := range st.Nodes {
		if other.Node != st.Active {
			continue
		}
		for _, s := range other.Standbys {
			if s.Node == n.Node && s.InSync {
				return "yes"
			}
		}
	}
	return "no"
}

// alarms returns a line for each alarm of the group and of its nodes.
func alarms(st admin.ClusterStatus) (lines []string) {
	for i, text := range st.Alarms {
		if i < len(st.NamedAlarms) {
			text += alarmLabel(st.NamedAlarms[i].Name)
		}
		lines = append(lines, text)
	}
	for _, n := range st.Nodes {
		for i, text := range n.Alarms {
			if i < len(n.AlarmNames) {
				text += alarmLabel(n.AlarmNames[i])
			}
			lines = append(lines, n.Node+": "+text)
		}
		if n.Degraded != "" && !slices.Contains(n.Alarms, n.Degraded) {
			lines = append(lines, n.Node+": "+n.Degraded+alarmLabel("degraded"))
		}
	}
	return lines
}

// alarmLabel returns the end of an alarm's line, which has its name in docs/reference/alarms.md.
func alarmLabel(name string) string {
	if name == "" {
		return ""
	}
	return " [" + doctor.KindOf(name).Name() + "]"
}

// limitWarnings describes the writes that limits have refused lately. They are no alarms, because
// any client can cause them.
func limitWarnings(st admin.ClusterStatus) (warnings []string) {
	for _, n := range st.Nodes {
		for _, r := range admin.ValueOrZero(n.Load).RefusedWrites {
			text := fmt.Sprintf("%s: the limit %s has refused %s, most recently %s at %s; %s",
				n.Node, r.Limit, plural.Count(r.Count, "write"), r.Command,
				r.Last.UTC().Format(time.RFC3339), r.Remedy)
			warnings = append(warnings, escape.Line(text))
		}
	}
	return warnings
}

// statusNotes returns informational messages that are not alarms.
func statusNotes(st admin.ClusterStatus) []string {
	out := append(closedNotes(st), failoverNotes(st)...)
	for _, node := range admin.ValueOrZero(st.TakeOver).Stopping {
		out = append(out, stoppingNote(node))
	}
	for _, n := range st.Nodes {
		out = append(out, pendingNotes(n)...)
		if message, remedy := n.ClientLimitWarning(); message != "" {
			out = append(out, fmt.Sprintf("%s: %s; %s", n.Node, message, remedy))
		}
		if n.Diverged > 0 {
			out = append(out, fmt.Sprintf("%s: %s quarantined after a failover, rollback or restore; on that node, run replctl diverged list", n.Node, plural.Count(uint64(n.Diverged), "log range")))
		}
		if kept := n.SalvageLog; kept != nil {
			out = append(out, fmt.Sprintf("%s: keeps %s of log for salvage, up to %s and until %s", n.Node,
				bytesize.Format(kept.Bytes), bytesize.Format(kept.Limit),
				kept.Until.UTC().Format(time.RFC3339)))
		}
	}
	return out
}

// pendingNotes lists the edits that are not in force on a node.
func pendingNotes(n admin.NodeStatus) (notes []string) {
	if len(n.PendingReload) > 0 {
		notes = append(notes, n.Node+": changed settings need a reload: "+strings.Join(n.PendingReload, ", "))
	}
	if len(n.PendingRestart) > 0 {
		notes = append(notes, n.Node+": changed settings need a restart: "+strings.Join(n.PendingRestart, ", "))
	}
	return notes
}

// closedNotes says that a group refuses its clients, which none of its nodes reports as an alarm.
func closedNotes(st admin.ClusterStatus) (notes []string) {
	for _, n := range st.Nodes {
		if n.Closed != "" {
			notes = append(notes, "closed to clients: "+escape.Line(n.Closed))
		}
	}
	return notes
}

func stoppingNote(node string) string {
	return node + " is drained or stopping, which blocks other restarts; restart it, or run replctl drain --cancel there"
}

func statusExitCode(st admin.ClusterStatus) int {
	if st.LacksActive() {
		return exitNoActive
	}
	degraded := len(st.Alarms) > 0
	for _, n := range st.Nodes {
		degraded = degraded || n.Error != "" || n.Degraded != "" || len(n.Alarms) > 0
	}
	if degraded {
		return exitDegraded
	}
	return exitOK
}

// joinNames joins names for a sentence.
func joinNames(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}
