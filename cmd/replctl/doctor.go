package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/inspect"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/doctor"
	"repld/internal/operate/escape"
)

// diagnosis is what doctor prints.
type diagnosis struct {
	Cluster string `json:"cluster"`
	// The responding node; empty if the local node is not running.
	ReportedBy string          `json:"asked,omitempty"`
	Active     string          `json:"active,omitempty"`
	Successors []string        `json:"would_take_over,omitempty"`
	Findings   []admin.Finding `json:"findings"`
	Nodes      []admin.Checkup `json:"nodes,omitempty"`

	format *admin.FormatStatus // nil without an active
}

func (a *app) doctorCmd() *cobra.Command {
	return &cobra.Command{
		Use: "doctor", Short: "Check all nodes and their links for problems, and suggest fixes",
		Long: `Check every node, its host and its links to the other nodes, and print each problem with its fix.
The checks cover versions, mismatched settings, clocks, latency and packet loss, unreachable
addresses, disks, limits, hooks, the archive, certificates that expire within 30 days, and whether
failover would succeed now. In cluster mode, it also says when replctl rebalance would help.
With several groups, the table lists each problem once, and -o json has an entry for each group.

Run it on any node, including a witness, even while others are down. If the local node is not
running, it checks the configuration and whether the other nodes are reachable. It changes nothing,
except that it writes and deletes a small test object in the archive.

The exit code is 0, or 3 if problems were found.`,
		Example: "  replctl doctor\n  replctl doctor -o json | jq -r '.findings[].cure'",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := a.withNode(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				groups, err := a.groupsToVisit(ctx, c)
				switch {
				case err != nil:
					return err
				case groups != nil:
					return a.diagnoseGroups(ctx, c, groups)
				}
				return a.showDiagnosis(diagnoseCluster(ctx, c))
			})
			if admin.NotRunning(err) && a.config != "" && !a.isOfRedisServer() {
				return a.showDiagnosis(a.diagnoseOffline(cmd.Context()))
			}
			return err
		},
	}
}

func (a *app) showDiagnosis(d diagnosis, err error) error {
	if err != nil {
		return err
	}
	if err := a.emit(d, func(w io.Writer) { diagnosisText(w, d) }); err != nil || len(d.Findings) == 0 {
		return err
	}
	return exitSilently(exitDegraded)
}

func diagnoseCluster(ctx context.Context, c *admin.Client) (diagnosis, error) {
	all, err := admin.Checkups.Call(ctx, c, admin.Scope{})
	if err != nil {
		return diagnosis{}, err
	}
	st, err := c.Status(ctx, false)
	if err != nil {
		return diagnosis{}, err
	}
	slices.SortFunc(all, func(a, b admin.Checkup) int { return strings.Compare(a.Node, b.Node) })
	d := diagnosis{Cluster: st.Cluster, ReportedBy: st.ReportedBy, Active: st.Active, Findings: doctor.Diagnose(st, all), Nodes: all}
	if st.Active != "" {
		list, _ := admin.ListUsers.Call(ctx, c, admin.None{}, nil) // a witness cannot ask
		d.Findings = append(d.Findings, doctor.HiddenUsers(list.Users, all)...)
	}
	for _, n := range st.Nodes {
		if n.Format != nil {
			d.format = n.Format
		}
	}
	if st.TakeOver != nil {
		d.Successors = st.TakeOver.Successors
	}
	return d, nil
}

// connectTimeout limits a connection attempt to another node.
const connectTimeout = 3 * time.Second

// diagnoseOffline runs the checks that are possible while the local node is not running.
func (a *app) diagnoseOffline(ctx context.Context) (diagnosis, error) {
	c, err := config.Load(config.LoadOptions{File: a.config, Strict: true, Members: inspect.ReadMembers})
	if c == nil {
		return diagnosis{}, err
	}
	d := diagnosis{Cluster: c.Cluster, Findings: []admin.Finding{{Node: c.Node, Subject: "silent", Message: "repld is not running on this host", Fix: "systemctl enable --now repld; if it exits again: journalctl -u repld -n 30"}}}
	var wrong *config.Error
	if errors.As(err, &wrong) {
		for _, p := range wrong.Problems {
			d.Findings = append(d.Findings, admin.Finding{Node: c.Node, Subject: "configuration", Message: p.String(), Fix: "fix the setting, then: repld check-config --config " + a.config})
		}
	} else if err != nil {
		return diagnosis{}, err
	}
	for _, p := range c.OtherPeers() {
		conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", p.Addr)
		if err == nil {
			_ = conn.Close()
			continue
		}
		f := admin.Finding{Subject: "way", Message: fmt.Sprintf("%s cannot connect to %s at %s: nothing is listening there", c.Node, p.Name, p.Addr), Fix: fmt.Sprintf("on %s: systemctl enable --now repld", p.Name)}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			f.Message, f.Fix = fmt.Sprintf("%s cannot connect to %s at %s: %v", c.Node, p.Name, p.Addr, err), doctor.FirewallFix(p.Name, p.Addr)
		}
		d.Findings = append(d.Findings, f)
	}
	return d, nil
}

func diagnosisText(w io.Writer, d diagnosis) {
	if len(d.Nodes) > 0 {
		measurementTables(w, d.Nodes)
	}
	for i, f := range d.Findings {
		findingText(w, i+1, f, "")
	}
	notesText(w, d.Nodes)
	var end []string
	if len(d.Findings) == 0 {
		end = append(end, "no problems found")
	}
	if d.Active != "" && len(d.Successors) > 0 {
		end = append(end, fmt.Sprintf("if %s failed now, %s would take over", d.Active, strings.Join(d.Successors, " or ")))
	}
	if len(end) > 0 {
		fmt.Fprintln(w, strings.Join(end, "; "))
	}
}

func findingText(w io.Writer, number int, f admin.Finding, suffix string) {
	where := ""
	if f.Node != "" {
		where = f.Node + ": "
	}
	message := f.Message + suffix + alarmLabel(doctor.AlarmOf(f))
	fmt.Fprintf(w, "%d. %s%s\n   → %s\n", number, where, escape.Line(message), escape.Line(f.Fix))
}

// measurementTables prints the measurements of nodes and links.
func measurementTables(w io.Writer, all []admin.Checkup) {
	var nodes, links [][]string
	for _, c := range all {
		if c.Error != "" {
			continue
		}
		sync := "-"
		if c.Syncs > 0 {
			sync = fmt.Sprintf("%.1f ms", c.SyncMillis)
		}
		nodes = append(nodes, []string{c.Node, dashIfEmpty(c.FileSystem), sync, fmt.Sprint(c.MaxOpenFiles)})
		for _, x := range c.Paths {
			if c.Node < x.To && x.Connected {
				lost := 0.0
				if x.Sent > 0 {
					lost = 100 * float64(x.Resent) / float64(x.Sent)
				}
				links = append(links, []string{c.Node + " – " + x.To, fmt.Sprintf("%.1f ms", x.RTTMillis), fmt.Sprintf("%.1f %%", lost), fmt.Sprintf("%+.3f s", x.ClockAhead)})
			}
		}
	}
	writeTable(w, []string{"NODE", "FILE SYSTEM", ">FSYNC", ">FILE LIMIT"}, nodes)
	fmt.Fprintln(w)
	if len(links) > 0 {
		writeTable(w, []string{"LINK", ">ROUND TRIP", ">PACKET LOSS", ">CLOCK SKEW"}, links)
		fmt.Fprintln(w)
	}
}

// notesText prints what could not be checked, and the denials by ACL rules. These are no findings,
// because they may be intended.
func notesText(w io.Writer, all []admin.Checkup) {
	var lines []string
	for _, c := range all {
		lines = append(lines, c.Unchecked...)
		for _, text := range c.Denied {
			lines = append(lines, fmt.Sprintf("in the last hour, %s; see ACL LOG on %s", text, c.Node))
		}
	}
	slices.Sort(lines)
	writeLines(w, "note: ", slices.Compact(lines))
}
