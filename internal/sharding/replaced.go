package sharding

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/durable"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
)

// ErrReplaced means that a restore has replaced this node's copy of a group. It matches
// election.ErrRemoved too.
var ErrReplaced error = replacedError{}

type replacedError struct{}

func (replacedError) Error() string { return "a restore has replaced this copy of the group" }
func (replacedError) Unwrap() error { return election.ErrRemoved }

// replacedHistories lists, by group, the sorted ids of the histories that restores have replaced.
// It only grows, and a restored history has a new id, so restores need no order. A value is not
// modified after it is published.
type replacedHistories map[string][]string

// Limits of replacedHistories for each group.
const (
	maxHistoryID = 64
	maxReplaced  = 512
)

func (r replacedHistories) has(group, id string) bool { return slices.Contains(r[group], id) }

func (d *Directory) readReplaced() (all replacedHistories) {
	if all = (replacedHistories{}); d.o.ReplacedFile == "" {
		return all
	}
	text, err := durable.ReadFile(vfs.Default, d.o.ReplacedFile, maxReportBytes)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.o.Logger.Warn("ignoring the replaced histories, which other nodes will report", "file", d.o.ReplacedFile, "error", err)
	}
	if err != nil || all == nil {
		return replacedHistories{}
	}
	return all
}

// addReplaced stores and publishes more replaced histories. They take effect even if the disk
// fails.
func (d *Directory) addReplaced(more replacedHistories) (err error) {
	d.replacing.Lock()
	defer d.replacing.Unlock()
	next, grown := replacedHistories{}, false
	maps.Copy(next, d.mu.replaced) // written only under both locks
	for group, ids := range more {
		for _, id := range ids {
			if d.Has(group) && id != "" && len(id) <= maxHistoryID && len(next[group]) < maxReplaced && !next.has(group, id) {
				d.o.Logger.Warn("a restore has replaced a history", "group", group, "history", id)
				next[group], grown = slices.Sorted(slices.Values(append(slices.Clone(next[group]), id))), true
			}
		}
	}
	if !grown {
		return nil
	}
	if d.o.ReplacedFile != "" {
		text, _ := json.Marshal(next) // strings cannot fail
		err = durable.ReplaceFile(vfs.Default, d.o.ReplacedFile, text)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.replaced = next
	d.mu.version++
	d.rebuildLocked()
	return err
}

// credible returns what a node may say about restores. A machine that has left all groups has no
// rights, so it cannot close a history that serves.
func (d *Directory) credible(node string, all replacedHistories) replacedHistories {
	if len(all) == 0 || !d.hasLeft(node) {
		return all
	}
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(group string, ids []string) bool {
		r, _ := d.lookup(group)
		return r.State != admin.SlotsUnknown && r.hasRecord() && slices.Contains(ids, r.History)
	})
	return all
}

// MarkReplaced records durably that a restore has replaced histories of a group, and tells the
// other nodes.
func (d *Directory) MarkReplaced(group string, histories ...string) error {
	return d.addReplaced(replacedHistories{group: histories})
}

// IsReplaced reports whether a restore has replaced a history of a group.
func (d *Directory) IsReplaced(group, history string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.replaced.has(group, history)
}

// reportsLocked returns the current reports of a group, also those of replaced histories.
func (d *Directory) reportsLocked(group string) (all []report) {
	if r, ok := d.mu.local[group]; ok {
		r.from = d.o.Self
		all = append(all, r)
	}
	for from, result := range d.mu.polled {
		if r, ok := result.Groups[group]; ok {
			r.from = from
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b report) int { return cmp.Compare(a.from.Node, b.from.Node) })
	return all
}

// historiesLocked returns the ids in the matching reports of a group that have not been replaced.
// It includes the last best report.
func (d *Directory) historiesLocked(group string, match func(report) bool) (ids []string) {
	for _, r := range append(d.reportsLocked(group), d.mu.best[group]) {
		if r.History != "" && match(r) && !d.mu.replaced.has(group, r.History) && !slices.Contains(ids, r.History) {
			ids = append(ids, r.History)
		}
	}
	slices.Sort(ids)
	return ids
}

// fromOldRelease reports whether the polled node runs release 0.3.0, which does not know of
// restores, and whose standbys redirect reads after READONLY.
func (r pollResult) fromOldRelease() bool { return r.Version != 0 && r.Replaced == nil }

func (d *Directory) runsOldReleaseLocked(node string) bool {
	for from, result := range d.mu.polled {
		if from.Node == node && result.fromOldRelease() {
			return true
		}
	}
	return false
}

// CheckRestore refuses a restore of a running cluster that a node would not learn of, or would not
// believe.
func (d *Directory) CheckRestore(group string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r := d.mu.best[group]; r.hasRecord() && d.hasLeftLocked(d.o.Self.Node) {
		return refused("node %s has left all groups, so it may not replace the data of %s; run the command on a member, such as %s",
			d.o.Self.Node, group, r.from.Node)
	}
	for from, result := range d.mu.polled {
		if result.fromOldRelease() {
			return refused("node %s runs a release that would keep serving the former data; upgrade it, "+
				"or stop the group's nodes and give DIR (docs/operating/cluster-mode.md)", from.Node)
		}
	}
	return nil
}

// AdmitRestore checks the record of a restored copy against the group as it is now, which may have
// recovered or been restored while the copy was built. It returns the further histories to replace:
// those that have no data.
func (d *Directory) AdmitRestore(group string, record shardrestore.Record) (empty []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.reportsLocked(group) {
		if r.hasRecord() && !d.mu.replaced.has(group, r.History) && !(record.Forced && slices.Contains(record.Replaces, r.History)) {
			return nil, refused("node %s has data of %s that the restore did not expect, so nothing was changed; see replctl slots status", r.from.Node, group)
		}
	}
	for _, m := range slices.Concat(d.formerMembersLocked(group)...) {
		if !record.Forced && !m.Witness && !d.hasNoCopyLocked(group, m.Node) {
			return nil, refused("node %s may still have data of %s, so nothing was changed; "+
				"see replctl status %[2]s there, or lose its writes after the recovery target with --force", m.Node, group)
		}
	}
	return d.historiesLocked(group, func(r report) bool { return r.State == admin.SlotsUnclaimed }), nil
}

// lastMembersLocked returns what this node and the others know as the last members of a group, its
// own list first. The lists differ if a node has missed a move.
func (d *Directory) lastMembersLocked(group string) (lists [][]admin.GroupMember) {
	lists = append(lists, d.mu.confirmed[group])
	for _, from := range slices.SortedFunc(maps.Keys(d.mu.polled), func(a, b Endpoint) int { return cmp.Compare(a.Node, b.Node) }) {
		lists = append(lists, d.mu.polled[from].Members[group])
	}
	return slices.DeleteFunc(lists, func(members []admin.GroupMember) bool { return len(members) == 0 })
}

// formerMembersLocked is like lastMembersLocked, but falls back on the configured members.
func (d *Directory) formerMembersLocked(group string) [][]admin.GroupMember {
	if lists := d.lastMembersLocked(group); len(lists) > 0 {
		return lists
	}
	var first []admin.GroupMember
	for _, text := range d.o.Groups[slices.IndexFunc(d.o.Groups, func(a Assignment) bool { return a.Group == group })].First {
		name, witness := strings.CutSuffix(text, ":witness")
		first = append(first, admin.GroupMember{Node: name, Witness: witness})
	}
	return [][]admin.GroupMember{first}
}

// hasNoCopyLocked reports whether a node has said that it has no current data of a group. A node
// that reports nothing may have a copy that it could not open.
func (d *Directory) hasNoCopyLocked(group, node string) bool {
	for _, r := range d.reportsLocked(group) {
		if r.from.Node == node {
			return r.State == admin.SlotsUnclaimed && !r.Unapplied || d.mu.replaced.has(group, r.History)
		}
	}
	if node == d.o.Self.Node {
		return d.mu.waiting[group]
	}
	// Release 0.3.0 does not say that it waits.
	c := d.mu.callers[node]
	return time.Since(c.at) < pollTimeout && slices.Contains(c.waiting, group) || d.runsOldReleaseLocked(node)
}

// ErrStillRunning refuses a copy that was restored on a stopped node.
var ErrStillRunning = errors.New("the restored copy is not opened, because the group was still running; " +
	"to keep the group's data, move this directory away; to replace it, restore again on a running member " +
	"with --force and without DIR, or stop the members, move their copies away and restore again")

// stoppedPatience is how long a restored copy waits for the former members before it reports them.
const stoppedPatience = 15 * time.Second

// AdmitCopy returns nil if this node may open its copy of a group, which is in dir and has the
// given history. A copy that was restored on a stopped node is checked against the group first, and
// its record keeps an admission or a final refusal. The histories that the copy replaces are then
// published. AdmitCopy returns [ErrReplaced] if the copy itself has been replaced.
func (d *Directory) AdmitCopy(ctx context.Context, group, dir, history string) error {
	record, err := shardrestore.ReadRecord(vfs.Default, dir)
	switch {
	case err != nil:
		return err
	case d.IsReplaced(group, history):
		return ErrReplaced
	case record.Refused:
		return ErrStillRunning
	case !record.Admitted:
		err = d.checkStopped(ctx, group, history, record)
	}
	if errors.Is(err, ErrStillRunning) {
		record.Refused = true
		return errors.Join(err, shardrestore.WriteRecord(vfs.Default, dir, record))
	} else if err != nil {
		return err
	}
	if err := d.MarkReplaced(group, record.Replaces...); err != nil {
		return fmt.Errorf("record what the restore replaces: %w", err)
	}
	if record.Admitted {
		return nil
	}
	record.Admitted = true // last, so that the check is repeated after a crash
	return shardrestore.WriteRecord(vfs.Default, dir, record)
}

// checkStopped returns an error unless no other history than own can serve the group: no node
// reports one, and a majority of the former voters is known not to have one. A node that does not
// answer may still run, so it waits for such nodes, which are usually being started too. An error
// that matches [ErrStillRunning] must be final: the group goes on acknowledging writes.
func (d *Directory) checkStopped(ctx context.Context, group, own string, record shardrestore.Record) error {
	record.Forced = record.Forced && !d.hasLeft(d.o.Self.Node)
	for began := time.Now(); ; {
		if d.hasPolledAll() {
			switch active, unproven := d.stillRunning(group, own, record); {
			case active != "":
				return fmt.Errorf("%w (node %s has its data)", ErrStillRunning, active)
			case unproven == nil:
				return nil
			case time.Since(began) > stoppedPatience:
				return fmt.Errorf("the restored copy is not opened, because the group may still run on %s; "+
					"start them without their former copies, or restore it on a member with --force", strings.Join(unproven, " and "))
			}
		}
		select {
		case <-time.After(pendingInterval):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// stillRunning returns a node that has data of another history than own. Otherwise it returns the
// nodes that may have such data and must be waited for. As in [Directory.AdmitRestore], --force
// covers nodes that may have data, and the histories that record names. It does not cover another
// history with data, whose writes no archive known to the restore has.
func (d *Directory) stillRunning(group, own string, record shardrestore.Record) (active string, unproven []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	cleared := map[string]bool{d.o.Self.Node: true}
	for _, r := range d.reportsLocked(group) {
		switch named := slices.Contains(record.Replaces, r.History); {
		case own != "" && r.History == own, d.mu.replaced.has(group, r.History), named && record.Forced:
			cleared[r.from.Node] = true
		case r.hasRecord(), named && r.Unapplied:
			return r.from.Node, nil
		case r.Unapplied: // it may be the start of an empty history, which shows once it is applied
			unproven = append(unproven, r.from.Node)
		}
	}
	if record.Forced {
		return "", nil
	} else if unproven != nil {
		return "", unproven
	}
	for _, members := range d.formerMembersLocked(group) {
		unproven = nil
		for _, m := range members {
			if !cleared[m.Node] && !d.hasNoCopyLocked(group, m.Node) {
				unproven = append(unproven, m.Node)
			}
		}
		if 2*len(unproven) > len(members) {
			return "", unproven
		}
	}
	return "", nil
}

func (d *Directory) hasPolledAll() bool {
	nodes, _ := d.dataNodes()
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(nodes, func(e Endpoint) bool {
		result := d.mu.polled[e]
		return result.Version == 0 && result.err == nil
	})
}

// replacedActive describes a node that serves a replaced history of a group, or returns "".
func (d *Directory) replacedActive(group string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range d.reportsLocked(group) {
		if r.Open && d.mu.replaced.has(group, r.History) && d.mu.polled[r.from].Replaced == nil && r.from != d.o.Self {
			return fmt.Sprintf("node %s is active with data of %s that a restore has replaced; upgrade or stop it", r.from.Node, group)
		}
	}
	return ""
}

// SetRestoredCopy gives the history of a restored copy that is ready on this node, or "" once there
// is none. Meanwhile, [Directory.AwaitMembership] returns [ErrReplaced], and so does
// [Directory.AwaitRemoval] for any other copy.
func (d *Directory) SetRestoredCopy(group, history string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.restored[group] != history {
		d.mu.restored[group] = history
		d.rebuildLocked()
	}
}

func (d *Directory) restoredCopyIsReady(group string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.restored[group] != ""
}

// AwaitHistory waits until a group has an active in the given history.
func (d *Directory) AwaitHistory(ctx context.Context, group, history string) error {
	r, err := d.await(ctx, group, func(r report) bool { return r.Open && r.History == history || r.serves() })
	if err == nil && r.History != history {
		return fmt.Errorf("another restore of %s has completed first, on node %s; this node keeps its copy in replaced/ and joins that one", group, r.Active)
	} else if err != nil {
		r, _ = d.lookup(group)
		return fmt.Errorf("the restored copy of %s has not become active (state %s): %w; see replctl status %[1]s", group, r.State, err)
	}
	return nil
}

// replacesCopy reports whether a restore has made this node's copy obsolete, whose membership
// record is own. best is the group's best report.
//
// That includes a blank copy which the restored group has not invited. It was opened with the
// group's first members, and may have begun a token log with them.
func (d *Directory) replacesCopy(best report, own *failover.Members) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	group, id := best.Group, own.Cluster.ID
	if ready := d.mu.restored[group]; ready != "" && ready != id || d.mu.replaced.has(group, id) {
		return true
	}
	m, listed := best.FindMember(d.o.Self.Node)
	blank := own.Epoch == 0 && (id == "" || id == best.History)
	return len(d.mu.replaced[group]) > 0 && blank && best.Open && best.hasRecord() && (!listed || m.Stage == admin.StageLeft)
}

// losesToOtherRestore reports whether this node's restored copy, which has never served, must give
// way: to a history that serves, or to a copy on a node with a lower name that waits too.
func (d *Directory) losesToOtherRestore(group string, own *failover.Members, known failover.Roster) bool {
	// Without another data node, it cannot begin to serve meanwhile.
	alone := !slices.ContainsFunc(known, func(p failover.Peer) bool {
		return p.Name != d.o.Self.Node && !p.Witness && (slices.Contains(own.Voters, p.Name) || own.Joins(p.Name))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.local[group].State == admin.SlotsRestoring && slices.ContainsFunc(d.reportsLocked(group), func(r report) bool {
		waits := r.State == admin.SlotsRestoring && r.Open && r.from.Node < d.o.Self.Node
		return r.History != own.Cluster.ID && !d.mu.replaced.has(group, r.History) && (r.serves() || waits && alone)
	})
}

func (d *Directory) setWaiting(group string, waiting bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if delete(d.mu.waiting, group); waiting {
		d.mu.waiting[group] = true
	}
}
