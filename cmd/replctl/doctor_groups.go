package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
	"repld/internal/operate/rebalance"
	"repld/internal/redis/datatypes"
)

// diagnoseGroups checks all groups of a node at once. A group that fails does not stop the others.
func (a *app) diagnoseGroups(ctx context.Context, c *admin.Client, groups []string) error {
	all, errs := admin.Visit(c.ForGroups(groups), func(g admin.Group) (diagnosis, error) {
		return diagnoseCluster(ctx, g.Client)
	})
	placement, _ := c.Placement(ctx) // empty unless the cluster is sharded
	advice := rebalance.Advise(placement)
	var shards []string
	for _, g := range placement.Groups {
		if g.Open {
			shards = append(shards, g.Group)
		}
	}
	users, _ := listUsers(ctx, c.ForGroups(shards)) // it compares those that answer
	formats := map[string]*admin.FormatStatus{}
	for i, name := range groups {
		if all[i].format != nil && slices.Contains(shards, name) {
			formats[name] = all[i].format
		}
	}
	code, byGroup := exitOK, map[string]diagnosis{}
	for i, name := range groups {
		if g, _ := placement.FindGroup(name); errs[i] != nil && g.Down() {
			kind := doctor.KindOf("shard-down")
			all[i].Findings = []admin.Finding{{Subject: kind.Prefix, Message: shardDownText(g), Fix: kind.PlainFix()}}
		} else if errs[i] != nil {
			code = cmp.Or(code, a.reportError(fmt.Errorf("group %s: %w", name, errs[i])))
			continue
		}
		if users.Differing != nil && slices.Contains(shards, name) {
			all[i].Findings = append(all[i].Findings, admin.Finding{
				Subject: "users",
				Message: "the shards differ in the users " + strings.Join(users.Differing, ", "),
				Fix:     "see replctl user list, and repeat the last change of those users",
			})
		}
		all[i].Findings = append(all[i].Findings, missingModules(name, formats)...)
		if f, ok := advice[name]; ok {
			all[i].Findings = append(all[i].Findings, f)
		}
		if byGroup[name] = all[i]; len(all[i].Findings) > 0 {
			code = cmp.Or(code, exitDegraded)
		}
	}
	return cmp.Or(a.emit(byGroup, func(w io.Writer) { groupDiagnosesText(w, groups, byGroup) }), exitSilently(code))
}

// missingModules reports the modules that other shards have enabled, but not this one.
func missingModules(shard string, formats map[string]*admin.FormatStatus) (findings []admin.Finding) {
	for _, m := range datatypes.Modules() {
		enabled := func(f *admin.FormatStatus) bool { return slices.Contains(f.Modules, m.ID.Name()) }
		if own := formats[shard]; own != nil && !enabled(own) && slices.ContainsFunc(slices.Collect(maps.Values(formats)), enabled) {
			findings = append(findings, admin.Finding{
				Subject: "modules",
				Message: m.Name + " is enabled only on other shards, so its commands fail here",
				Fix:     "run CONFIG SET " + m.Param + " yes on the socket of each shard",
			})
		}
	}
	return findings
}

// groupDiagnosesText prints each node, link and finding once.
func groupDiagnosesText(w io.Writer, groups []string, byGroup map[string]diagnosis) {
	var checkups []admin.Checkup
	var findings []doctor.SharedFinding
	var successors [][]string
	for _, name := range groups {
		d := byGroup[name]
		checkups, findings = append(checkups, d.Nodes...), doctor.MergeFindings(findings, name, d.Findings)
		if len(d.Successors) > 0 {
			successors = append(successors, []string{name, d.Active, strings.Join(d.Successors, " or ")})
		}
	}
	if len(checkups) > 0 {
		measurementTables(w, doctor.MergeCheckups(checkups))
	}
	if len(successors) > 0 {
		writeTable(w, []string{"GROUP", "ACTIVE", "WOULD TAKE OVER"}, successors)
		fmt.Fprintln(w)
	}
	for i, f := range findings {
		suffix := " (" + strings.Join(f.Groups, ", ") + ")"
		if slices.Equal(f.Groups, groups) {
			suffix = " (all groups)"
		}
		findingText(w, i+1, f.Finding, suffix)
	}
	notesText(w, checkups)
	if len(findings) == 0 && len(byGroup) == len(groups) {
		fmt.Fprintln(w, "no problems found")
	}
}

// shardDownText describes a shard that none of its own nodes can report on.
func shardDownText(g admin.GroupPlacement) string {
	return fmt.Sprintf("shard %s is down: %s", g.Group, cmp.Or(g.Problem, "it has no active"))
}
