package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/health"
)

// Thresholds for findings.
const (
	maxClockSkew   = time.Second // key expiry depends on clocks (R19)
	slowSyncMillis = 100.0       // mean fsync latency of the log
	minSyncSamples = 50          // fsyncs needed for a reliable mean
	maxLossPercent = 3
	minLossSamples = 500 // TCP segments needed before loss is judged
)

// Diagnose derives findings from the status and the diagnostics of all nodes.
func Diagnose(st admin.ClusterStatus, all []admin.Checkup) []admin.Finding {
	e := &diagnosis{st: st, all: slices.Clone(all), rows: map[string]admin.NodeStatus{}, findings: []admin.Finding{}}
	slices.SortFunc(e.all, func(a, b admin.Checkup) int { return strings.Compare(a.Node, b.Node) })
	for _, n := range st.Nodes {
		e.rows[n.Node] = n
	}
	e.checkReachability()
	e.checkVersions()
	e.checkSettings()
	e.checkPeerLinks()
	e.checkClocks()
	for _, c := range e.all {
		e.findings = append(e.findings, c.Findings...)
		e.checkDisk(c)
	}
	e.reportAlarms()
	e.checkService()
	e.checkBackups()
	e.checkStandbyLeases()
	e.checkMemoryBudgets()
	e.checkClientLimits()
	e.checkPendingChanges()
	e.checkTakeOver()
	return e.findings
}

type diagnosis struct {
	st       admin.ClusterStatus
	all      []admin.Checkup
	rows     map[string]admin.NodeStatus
	findings []admin.Finding
}

func (e *diagnosis) addFinding(node, subject, fix, format string, args ...any) {
	e.findings = append(e.findings, admin.Finding{Node: node, Subject: subject, Message: fmt.Sprintf(format, args...), Fix: fix})
}

func (e *diagnosis) unreachable(node string) bool { return e.rows[node].Error != "" }

// checkReachability reports unreachable nodes, with the connection errors that other nodes saw.
func (e *diagnosis) checkReachability() {
	for _, n := range e.st.Nodes {
		if n.Error == "" {
			continue
		}
		const start = "start it: systemctl start repld; if it exits again: journalctl -u repld -n 30"
		why, fix := n.Error, start
		for _, c := range e.all {
			for _, w := range c.Paths {
				if w.To != n.Node || len(w.Blocked) == 0 {
					continue
				}
				b := w.Blocked[0]
				switch b.How {
				case admin.HowRefused:
					why = fmt.Sprintf("nothing is listening at %s", b.Address)
					fix = start + "; if it is running, correct its addr in peers or its listen setting"
				case admin.HowSilent:
					why = fmt.Sprintf("no response from %s: the host is down, or a firewall drops the packets", b.Address)
					fix = "start that machine; if it is running, open the port " + FirewallFix(n.Node, b.Address) +
						"; if it is lost, replace it: docs/operating/emergency.md#one-node-is-down"
				default:
					why, fix = b.Error, "check the logs of both nodes: journalctl -u repld -n 30"
				}
			}
		}
		e.addFinding(n.Node, "silent", fix, "node is unreachable: %s", why)
	}
	for _, c := range e.all {
		if c.Error != "" && !e.unreachable(c.Node) {
			e.addFinding(c.Node, "not-examined", "install the same version as on the other nodes", "diagnostics could not be collected: %s", c.Error)
		}
	}
}

// FirewallFix returns the commands that open the port of addr in the firewall of node.
func FirewallFix(node, addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return fmt.Sprintf("on %s: ufw allow %s/tcp, or: firewall-cmd --permanent --add-port=%[2]s/tcp && firewall-cmd --reload", node, port)
}

func (e *diagnosis) checkVersions() {
	by := map[string][]string{}
	for _, n := range e.st.Nodes {
		if version, _, _ := strings.Cut(n.Version, " "); version != "" {
			by[version] = append(by[version], n.Node)
		}
	}
	if len(by) > 1 {
		e.addFinding("", "version", "upgrade all nodes, standbys first: docs/operating/upgrade.md", "the versions differ: %s", describeValues(by))
	}
}

// describeValues lists which nodes have which value, the most common first.
func describeValues(by map[string][]string) string {
	var parts []string
	for _, v := range valuesByFrequency(by) {
		parts = append(parts, fmt.Sprintf("%s on %s", cmp.Or(v, "not set"), joinNames(by[v])))
	}
	return strings.Join(parts, ", ")
}

func valuesByFrequency(by map[string][]string) []string {
	values := slices.Sorted(maps.Keys(by))
	slices.SortStableFunc(values, func(a, b string) int { return len(by[b]) - len(by[a]) })
	return values
}

func joinNames(all []string) string {
	slices.Sort(all)
	all = slices.Compact(all)
	if n := len(all); n > 1 {
		return strings.Join(all[:n-1], ", ") + " and " + all[n-1]
	}
	return strings.Join(all, "")
}

const (
	// PeerSetting is the key prefix of the entries of peers in a checkup's settings.
	PeerSetting = "peers."
	// SecretSetting is the prefix of values that are fingerprints.
	SecretSetting = "fingerprint "
)

// checkSettings reports settings that differ between nodes. A setting that a node lacks, such as a
// client setting on a witness, is not a difference. A missing entry in peers is.
func (e *diagnosis) checkSettings() {
	by := map[string]map[string][]string{}
	for _, c := range e.all {
		for key := range c.Settings {
			by[key] = map[string][]string{}
		}
	}
	for key, values := range by {
		for _, c := range e.all {
			if key == "sync.policy" && c.Settings[key] == "auto" {
				// The default up to 0.9.0, which must not be proposed because no file may have it.
				continue
			}
			if v, has := c.Settings[key]; has || len(c.Settings) > 0 && strings.HasPrefix(key, PeerSetting) {
				values[v] = append(values[v], c.Node)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(by)) {
		values := by[key]
		if len(values) < 2 {
			continue
		}
		order := valuesByFrequency(values)
		common, outliers := order[0], []string{}
		for _, v := range order[1:] {
			outliers = append(outliers, values[v]...)
		}
		tie := len(values[order[0]]) == len(values[order[1]])
		peer, isPeer := strings.CutPrefix(key, PeerSetting)
		switch {
		case isPeer:
			e.addFinding("", "settings", "use the same list of peers on every node, then on each changed node: "+restartCommand, "the entry of %s in peers differs: %s", peer, describeValues(values))
		case strings.HasPrefix(common, SecretSetting) || strings.HasPrefix(order[1], SecretSetting):
			// Neither a majority nor a file's time tells which one has the latest revocation.
			const fix = "compare the files, make the intended change on all nodes, then: " + reloadCommand
			e.addFinding("", "settings", fix,
				"%s: the file on %s differs from %s%s: logins or archive access may fail after a failover",
				key, joinNames(outliers), joinNames(values[common]), e.differingUsers(key))
		case tie:
			e.addFinding("", "settings", fmt.Sprintf("set the same %s on all nodes, then: %s", key, applyCommand(key)), "%s differs: %s", key, describeValues(values))
		default:
			e.addFinding("", "settings", fmt.Sprintf("set %s on %s, then: %s", settingYAML(key, common), joinNames(outliers), applyCommand(key)), "%s differs: %s", key, describeValues(values))
		}
	}
}

// settingYAML formats a setting as one line of YAML.
func settingYAML(key, value string) string {
	section, name, nested := strings.Cut(key, ".")
	if !nested {
		return fmt.Sprintf("%s: %s", key, value)
	}
	return fmt.Sprintf("%s: {%s}", section, settingYAML(name, value))
}

// checkPeerLinks reports blocked, slow or lossy links between reachable nodes.
func (e *diagnosis) checkPeerLinks() {
	reported := map[[2]string]bool{}
	for _, c := range e.all {
		for _, w := range c.Paths {
			if e.unreachable(w.To) {
				continue
			}
			for _, b := range w.Blocked {
				e.reportBlocked(c.Node, w.To, b)
			}
			pair := [2]string{min(c.Node, w.To), max(c.Node, w.To)}
			if !w.Connected && len(w.Blocked) == 0 && !reported[pair] {
				reported[pair] = true
				e.addFinding("", "way", "check the logs of both nodes: journalctl -u repld -n 30", "%s and %s are not connected: %s", c.Node, w.To, cmp.Or(w.SessionError, "the connection has just closed"))
			}
			if w.Connected && !reported[pair] {
				reported[pair] = true
				e.checkPathQuality(c, w)
			}
		}
	}
}

func (e *diagnosis) reportBlocked(from, to string, b admin.BlockedAddress) {
	fix := ""
	switch b.How {
	case admin.HowRefused:
		fix = fmt.Sprintf("correct the addr of %s in peers on %s, or its listen setting: %s", to, from, b.Address)
	case admin.HowSilent:
		fix = FirewallFix(to, b.Address)
	default:
		fix = "check the logs of both nodes: journalctl -u repld -n 30"
	}
	fix = cmp.Or(e.storedAddressFix(to, b.Address), fix)
	says := map[string]string{admin.HowRefused: "nothing is listening there", admin.HowSilent: "no response; a firewall may be dropping the packets"}[b.How]
	e.addFinding("", "way", fix, "%s cannot connect to %s at %s: %s", from, to, b.Address, cmp.Or(says, b.Error))
}

// storedAddressFix returns the fix if the cluster stores an address that the node's own file lacks,
// or "". A node reports no peers among its settings once the stored addresses override them.
func (e *diagnosis) storedAddressFix(node, addr string) string {
	for _, c := range e.all {
		if c.Node != node || c.Settings[PeerSetting+node] != "" {
			continue
		}
		if addr != "" && len(c.Addrs) > 0 && !slices.Contains(c.Addrs, addr) {
			return fmt.Sprintf("the cluster stores another address than the file of %s; if the "+
				"file is right: replctl node set-address %[1]s %s",
				node, strings.Join(c.Addrs, " "))
		}
	}
	return ""
}

func (e *diagnosis) checkPathQuality(c admin.Checkup, w admin.PeerLinkStats) {
	if suspect, err := time.ParseDuration(c.Settings["heartbeat.suspect"]); err == nil && w.RTTMillis*3 > float64(suspect.Milliseconds()) {
		longer := (time.Duration(w.RTTMillis*5) * time.Millisecond).Round(100 * time.Millisecond)
		e.addFinding("", "round-trip", fmt.Sprintf("set heartbeat: {suspect: %v} and failover: {lease: %[1]v} on every node", longer),
			"a round trip between %s and %s takes %.0f ms, too close to the failure detection timeout of %v", c.Node, w.To, w.RTTMillis, suspect)
	}
	if w.Sent >= minLossSamples && float64(w.Resent)*100 > maxLossPercent*float64(w.Sent) {
		e.addFinding("", "loss", fmt.Sprintf("locate the loss with mtr -T -P PORT %s, and check cables, duplex and MTU", w.To), "between %s and %s, %.1f %% of the packets were lost or delayed", c.Node, w.To, float64(w.Resent)*100/float64(w.Sent))
	}
}

// checkClocks reports nodes whose clocks differ from the median.
func (e *diagnosis) checkClocks() {
	ahead := map[string]time.Duration{}
	for _, c := range e.all { // use the node that measured the most peers
		seen := map[string]time.Duration{c.Node: 0}
		for _, w := range c.Paths {
			if w.ClockKnown {
				seen[w.To] = time.Duration(w.ClockAhead * float64(time.Second))
			}
		}
		if len(seen) > len(ahead) {
			ahead = seen
		}
	}
	if len(ahead) < 2 {
		return
	}
	sorted := slices.Sorted(maps.Values(ahead))
	middle := sorted[(len(sorted)-1)/2]
	for _, node := range slices.Sorted(maps.Keys(ahead)) {
		d := ahead[node] - middle
		if d.Abs() <= maxClockSkew {
			continue
		}
		way := "ahead of"
		if d < 0 {
			way = "behind"
		}
		e.addFinding(node, "clock", "timedatectl set-ntp true", "its clock is %v %s the other nodes; key expiry follows the majority's clock only while a majority agrees", d.Abs().Round(100*time.Millisecond), way)
	}
}

func (e *diagnosis) checkDisk(c admin.Checkup) {
	if c.SyncMillis <= slowSyncMillis {
		return
	}
	fix := "move the data directory to an SSD, preferably one with power-loss protection"
	if c.Syncs < minSyncSamples {
		fix = fmt.Sprintf("that is the mean of only %d, so check again after more writes; "+
			"if it stays, %s", c.Syncs, fix)
	}
	e.addFinding(c.Node, "sync-time", fix,
		"an fsync of the log takes %.0f ms on average, and every write waits for one", c.SyncMillis)
}

// alarmSubjects maps an alarm to the subject of the finding that already covers it.
var alarmSubjects = map[string]string{
	"certificate":       "certificate",
	"archive":           "archive",
	"different-archive": "archive",
	"clocks-differ":     "clock",
}

// AlarmOf returns the name of the alarm for the same problem as f, or "" if there is none.
func AlarmOf(f admin.Finding) string {
	if name, ok := strings.CutPrefix(f.Subject, "alarm "); ok {
		return name
	}
	if slices.ContainsFunc(kinds, func(k AlarmKind) bool { return k.Name() == f.Subject }) {
		return f.Subject
	}
	if isAboutLoginFile(f) {
		return "service-differs"
	}
	return subjectAlarms[f.Subject]
}

// isAboutLoginFile reports whether f says that the nodes differ in the password or the users.
func isAboutLoginFile(f admin.Finding) bool {
	key, _, _ := strings.Cut(f.Message, ":")
	return f.Subject == "settings" && (key == "client.password_file" || key == "client.acl_file")
}

// subjectAlarms lists the subjects of findings whose alarm has another name.
var subjectAlarms = map[string]string{
	"silent":    "no-answer",
	"take-over": "no-take-over",
	"clock":     "clocks-differ",
}

func (e *diagnosis) reportAlarms() {
	missing := slices.ContainsFunc(e.st.Nodes, func(n admin.NodeStatus) bool { return n.Error != "" })
	for _, n := range e.st.Nodes {
		for i, name := range n.AlarmNames {
			reported := name == "degraded" && missing || slices.ContainsFunc(e.findings, func(f admin.Finding) bool {
				return f.Subject == alarmSubjects[name] && (f.Node == n.Node || f.Subject == "clock")
			})
			if !reported && i < len(n.Alarms) {
				e.addFinding(n.Node, "alarm "+name, KindOf(name).PlainFix(), "%s", n.Alarms[i])
			}
		}
	}
}

// checkService reports an active that cannot serve, or is closed to clients.
func (e *diagnosis) checkService() {
	if why := e.rows[e.st.Active].NotServing; why != "" {
		e.addWithReasons("not-serving", "the active "+e.st.Active+" cannot serve", []string{why})
	}
	if text := e.rows[e.st.Active].AwaitedSalvage; text != "" {
		e.addFinding("", "awaits-salvage", KindOf("awaits-salvage").PlainFix(), "%s", text)
	}
	if text := e.rows[e.st.Active].Closed; text != "" {
		e.addFinding("", "closed", "see replctl reshard status", "a reshard has closed the group to clients: %s", text)
	}
}

// checkBackups reports an archive that has a log but no backup.
func (e *diagnosis) checkBackups() {
	archives := func(n admin.NodeStatus) bool {
		return n.Archive != nil && n.Archive.Archives && n.Archive.Archived.LSN > 0
	}
	if slices.ContainsFunc(e.st.Nodes, archives) && e.st.LastBackup().Created.IsZero() {
		e.addFinding("", "no-backup", "replctl backup create", "the archive has no backup, so a restore depends on every record of the log since the first")
	}
}

// checkTakeOver reports the failover forecast of the status (R18).
func (e *diagnosis) checkTakeOver() {
	t, missing := e.st.TakeOver, health.DescribeMissingActive(e.st)
	cutOff, standby := health.FindCutOffActive(e.st)
	switch {
	case len(e.st.Nodes) < 2 && e.st.Active != "" || t == nil:
	case e.st.Active == "" && cutOff != "":
		// While that active serves, no election comes, and a promotion is the wrong remedy.
		fix := fmt.Sprintf("run replctl status on %s; if %s is the active there, "+
			"repair the network between it and this node", standby, cutOff)
		e.addFinding("", "no-active", fix, "%s", missing)
	case e.st.Active == "" && len(e.st.Remedies) > 0:
		e.addFinding("", "no-active", strings.Join(e.st.Remedies, "; or "), "%s",
			strings.Join(append([]string{missing}, t.Why...), "; "))
	case e.st.Active == "" && t.Enabled && len(t.Successors) > 0:
		e.addFinding("", "no-active", "wait for the election, and see replctl status if it does not end",
			"%s; an election would choose %s", missing, strings.Join(t.Successors, " or "))
	case e.st.Active == "" && len(e.st.AtRisk.Promotable) > 0:
		e.addFinding("", "no-active", "replctl promote "+e.st.AtRisk.Promotable[0], "%s", missing)
	case e.st.Active == "":
		e.addWithReasons("no-active", missing, t.Why)
	case t.Blocked():
		e.addWithReasons("take-over", fmt.Sprintf("if %s failed now, no node would take over", e.st.Active), t.Why)
	case !t.Enabled && len(e.st.AtRisk.Promotable) == 0:
		e.addWithReasons("take-over", fmt.Sprintf("if %s failed now, no node could be promoted without data loss", e.st.Active), t.Why)
	case len(t.Awaits) > 0:
		e.addFinding("", "failover-waits", "wait, and stop no node meanwhile; replctl status shows the progress",
			"if %s failed now, no node would serve until %s has caught up", e.st.Active, strings.Join(t.Awaits, " or "))
	}
	for _, mismatch := range admin.ValueOrZero(t).Mismatches {
		if strings.Contains(mismatch, " differ in these settings: ") &&
			slices.ContainsFunc(e.findings, isAboutLoginFile) {
			continue
		}
		e.addFinding("", "service-differs", admin.MismatchRemedy,
			"a failover can lock clients out or stop the archive: %s", mismatch)
	}
	for _, n := range e.st.Nodes {
		if f := n.Failover; f != nil && f.Paused != nil {
			fix := "replctl resume"
			if f.Paused.Reason == admin.QuorumPauseReason {
				fix = admin.QuorumPauseRemedy
			}
			e.addFinding("", "paused", fix, "automatic failover is paused since %s: %s",
				f.Paused.Since.UTC().Format(time.RFC3339), cmp.Or(f.Paused.Reason, "no reason was given"))
			return
		}
	}
}

// addWithReasons adds a finding. The text after the last "; " of the first reason becomes its fix.
func (e *diagnosis) addWithReasons(about, message string, why []string) {
	fix := "replctl status"
	for i, w := range why {
		if at := strings.LastIndex(w, "; "); at > 0 && i == 0 {
			why, fix = append([]string{w[:at]}, why[1:]...), w[at+2:]
		}
	}
	e.addFinding("", about, fix, "%s: %s", message, strings.Join(why, "; "))
}
