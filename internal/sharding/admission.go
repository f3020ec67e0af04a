package sharding

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/internal/operate/shardrestore"
	"repld/wal"
)

const (
	// callerWindow is how long a node listens until every running node has polled it.
	callerWindow = pollTimeout + pollRetry
	// admissionPatience is how long a restored copy waits for nodes that may have data.
	admissionPatience = 15 * time.Second
)

// verdict says what keeps a restored copy from replacing its group. Nothing does if hasData and
// unproven are empty.
type verdict struct {
	hasData  []string // nodes with data that the operator has not given up
	unproven []string // nodes that may have such data
	empty    []string // histories without data, which the copy can replace too
}

// judge is the only rule that admits a restored copy (R23). Without --force, no node may have data
// of the group, and every node that may have held it must have said so. --force gives up what
// cannot be seen, and the histories that record names. It never gives up another history with data,
// whose writes no archive known to the restore has.
//
// own is the history of the restored copy if that has taken the place of this node's copy already.
func (d *Directory) judge(group, own string, record shardrestore.Record) (v verdict) {
	d.mu.Lock()
	defer d.mu.Unlock()
	copies := d.copiesLocked(group)
	for _, node := range d.holdersLocked(group) {
		if _, heard := copies[node]; !heard {
			copies[node] = groupCopy{state: copyUnknown}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(copies)) {
		c := copies[node]
		switch named := slices.Contains(record.Replaces, c.history); {
		case c.state == copyEmpty, named && record.Forced:
		case own != "" && (c.history == own || node == d.o.Self.Node):
		// Another unapplied log may be the start of an empty history. That shows later.
		case c.state == copyData, named && c.state == copyUnapplied:
			v.hasData = append(v.hasData, node)
		case !record.Forced:
			v.unproven = append(v.unproven, node)
		}
	}
	v.empty = d.historiesLocked(group, func(r report) bool { return r.State == admin.SlotsUnclaimed })
	return v
}

// awaitVerdict calls [Directory.judge] once the running nodes have been heard. It then waits some
// time for unproven nodes, which are often being started.
func (d *Directory) awaitVerdict(ctx context.Context, group, own string, record shardrestore.Record) (verdict, error) {
	for began := time.Now(); ; {
		if d.hasHeardAll() {
			v := d.judge(group, own, record)
			if len(v.hasData) > 0 || len(v.unproven) == 0 || time.Since(began) > admissionPatience {
				return v, nil
			}
		}
		select {
		case <-time.After(pendingInterval):
		case <-ctx.Done():
			return verdict{}, context.Cause(ctx)
		}
	}
}

// hasHeardAll reports whether this node has tried to poll each data node, and the other nodes have
// had the time to poll it.
func (d *Directory) hasHeardAll() bool {
	nodes, _ := d.dataNodes()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.listening.IsZero() || time.Since(d.mu.listening) < callerWindow {
		return false
	}
	return !slices.ContainsFunc(nodes, func(e Endpoint) bool {
		result := d.mu.polled[e]
		return result.Version == 0 && result.err == nil
	})
}

func (d *Directory) setListening() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.listening = time.Now()
}

// AdmitRestore checks a copy that was restored on this running node against the group as it is now,
// which may have recovered or been restored while the copy was built. It returns the further
// histories to replace: those that have no data.
func (d *Directory) AdmitRestore(ctx context.Context, group string, record shardrestore.Record) (empty []string, err error) {
	const force = "to lose the writes after the recovery target, use --force"
	switch v, err := d.awaitVerdict(ctx, group, "", record); {
	case err != nil:
		return nil, err
	case len(v.hasData) > 0 && record.Forced:
		return nil, refused("%s has data on %s that the restore did not expect, so nothing was changed; "+
			"see replctl slots status there",
			group, strings.Join(v.hasData, " and "))
	case len(v.hasData) > 0:
		return nil, refused("%s has data on %s, so nothing was changed; "+force, group, strings.Join(v.hasData, " and "))
	case len(v.unproven) > 0:
		return nil, refused("%s may still have data of %s, so nothing was changed; see replctl status %[2]s there; "+force,
			strings.Join(v.unproven, " and "), group)
	default:
		return v.empty, nil
	}
}

// ErrStillRunning refuses a copy that was restored on a stopped node. It is final, because the
// group may go on acknowledging writes.
var ErrStillRunning = errors.New("the restored copy is not opened, because the group was still running; " +
	"move this directory away, and the group keeps its data; to replace that data, then restore again " +
	"on a running member with --force and without DIR")

// AdmitCopy returns nil if this node may open its copy of a group, which is in dir and has the
// given history. A copy that was restored on a stopped node is checked against the group first, and
// its record keeps an admission or a final refusal. The histories that the copy replaces are then
// published. AdmitCopy returns [ErrReplaced] if the copy itself has been replaced.
func (d *Directory) AdmitCopy(ctx context.Context, group, dir, history string, archiveEnd ArchiveEnd) error {
	record, err := shardrestore.ReadRecord(vfs.Default, dir)
	switch {
	case err != nil:
		return err
	case d.IsReplaced(group, history), record.Refused && d.replacesRefusedCopy(group):
		return ErrReplaced
	case record.Refused:
		return ErrStillRunning
	case !record.Admitted:
		if err = d.checkStopped(ctx, group, history, record); err == nil {
			err = checkArchive(ctx, record, archiveEnd) // second, when nothing can add to it
		}
	}
	if errors.Is(err, ErrStillRunning) {
		record.Refused = true
		if failure := shardrestore.WriteRecord(vfs.Default, dir, record); failure != nil {
			return fmt.Errorf("record that the restored copy is refused: %w", failure)
		}
	}
	if err != nil {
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

// checkStopped returns the verdict on a copy that was restored on a stopped node as an error.
func (d *Directory) checkStopped(ctx context.Context, group, own string, record shardrestore.Record) error {
	record.Forced = record.Forced && !d.hasLeft(d.o.Self.Node) // see [Directory.credible]
	v, err := d.awaitVerdict(ctx, group, own, record)
	switch {
	case len(v.hasData) > 0:
		return fmt.Errorf("%w (its data is on %s)", ErrStillRunning, strings.Join(v.hasData, " and "))
	case len(v.unproven) > 0:
		return fmt.Errorf("the restored copy is not opened, because %s may still have data of the group; "+
			"start each such node, or give its data up by restoring again on a member with --force",
			strings.Join(v.unproven, " and "))
	}
	return err
}

// ArchiveEnd returns the last position in a group's own archive.
type ArchiveEnd func(context.Context) (wal.Position, error)

// checkArchive refuses a copy if the group has archived writes since the restore. Its members may
// have lost them, so that the archive has the only copy (R26).
func checkArchive(ctx context.Context, record shardrestore.Record, archiveEnd ArchiveEnd) error {
	if record.Forced || record.ArchiveEnd == (wal.Position{}) {
		return nil
	}
	switch end, err := archiveEnd(ctx); {
	case err != nil:
		return fmt.Errorf("the restored copy is not opened, because the archive, which may have later writes, "+
			"cannot be read: %w; if you have changed archive.url since, move this directory away and restore again", err)
	case end != record.ArchiveEnd:
		return fmt.Errorf("%w (its archive has grown since; if no member has its data, "+
			"move this directory away and restore again)", ErrStillRunning)
	}
	return nil
}

// replacesRefusedCopy reports whether a later restore needs the place of a refused copy. That has
// never served, so it gives way like a blank one.
func (d *Directory) replacesRefusedCopy(group string) bool {
	best, _ := d.lookup(group)
	return d.replacesCopy(best, new(failover.Members))
}

// AwaitRefusedCopy follows [ErrStillRunning]. It returns once dir has been moved away, a later
// restore needs its place, or ctx ends.
func (d *Directory) AwaitRefusedCopy(ctx context.Context, group, dir string) {
	for ctx.Err() == nil && !d.replacesRefusedCopy(group) {
		if record, _ := shardrestore.ReadRecord(vfs.Default, dir); !record.Refused {
			return // AdmitCopy reports a record that cannot be read
		}
		select {
		case <-time.After(restoredInterval):
		case <-ctx.Done():
		}
	}
}
