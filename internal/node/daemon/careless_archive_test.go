//go:build integration

package daemon

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/group/archiving"
	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/test/support/crashmem"
)

// archiveSeeds run by default: a single node, a pair, and three nodes with automatic failover and
// either token store. Between them they have all four ends.
var archiveSeeds = []int{0, 2, 6, 7}

const (
	archiveInterval = 2 * time.Second
	cloneKey        = "written-to-a-clone"
)

// archiveOperator is the careless operator of a group that has an archive.
type archiveOperator struct {
	*operator
	url         string
	logComplete bool // no archived log has been damaged or expired
}

// runWithArchive runs two groups that share a store. One has the seed's layout and gets every
// operation, in random order among the mistakes of [operator]. The other is a single node and gets
// one. At the end all nodes are destroyed, and the restored groups must have every acknowledged
// write that no command, log line or alarm has named as lost (R26).
func runWithArchive(t *testing.T, seed int) {
	store := &simStore{objects: map[string]simObject{}}
	o := newArchiveOperator(t, seed, "default", store)
	other := newArchiveOperator(t, seed*len(carelessLayouts), "orders", store)
	steps := append(o.operations(), o.mistake, o.mistake)
	turn := o.rng.IntN(len(steps))
	for i, step := range o.rng.Perm(len(steps)) {
		o.perform(steps[step])
		other.write()
		if i == turn {
			other.perform(pick(other.rng, other.operations()...))
		}
	}
	for i, g := range []*archiveOperator{o, other} {
		g.recover()
		g.awaitArchive()
		ends := []func(){g.endWithStop, g.endWithStopInOutage, g.endWithPowerFailure, g.endWithPowerFailureInOutage}
		ends[(seed+seed/len(carelessLayouts)+i)%len(ends)]()
	}
}

func newArchiveOperator(t *testing.T, seed int, group string, store *simStore) *archiveOperator {
	o := &archiveOperator{operator: newOperator(t, seed), logComplete: true}
	o.group, o.store, o.url = group, store, "file://"+filepath.Join(o.dir, "archive")
	for _, h := range o.data {
		h.extra = fmt.Sprintf("archive: {url: %q, interval: %s}\n", o.url, archiveInterval)
	}
	o.setUp()
	o.awaitArchive()
	return o
}

func (o *archiveOperator) operations() []func() {
	return []func(){
		o.plannedStops, o.clone, o.damagedBackup, o.damagedLog, o.outage, o.expire, o.logShipping, o.hold,
		o.rollbackDeletion, o.rollbackFlush, o.lastSurvivor,
	}
}

// perform runs one operation. The cluster and its archive must then recover.
func (o *archiveOperator) perform(operation func()) {
	o.write()
	operation()
	o.recover()
	o.awaitArchive()
}

// await waits for a condition, and fails after two simulated minutes.
func (o *archiveOperator) await(failure string, done func() bool) {
	o.t.Helper()
	for range 480 {
		if done() {
			return
		}
		time.Sleep(250 * time.Millisecond)
	}
	o.failWithStatus(failure)
}

// active returns the node that acknowledges a write.
func (o *archiveOperator) active() (h *simHost) {
	o.await("no node acknowledges a write", func() bool {
		h = o.write()
		return h != nil
	})
	return h
}

// awaitArchive waits until the active reports that the archive has its log.
func (o *archiveOperator) awaitArchive() {
	o.t.Helper()
	active := o.active()
	end := active.status().End
	o.await("the archive does not catch up", func() bool {
		s := active.status()
		if slices.Contains(s.AlarmNames, archiving.AlarmBackup) && s.Archive.Gap != 0 {
			o.backup(active) // as the alarm says; the node would try again in ten minutes
		}
		return s.Archive != nil && s.Archive.Error == "" && s.Archive.Gap == 0 && !end.Ahead(s.Archive.Archived)
	})
}

func (o *archiveOperator) openArchive() *archive.Archive {
	ar, err := archive.Open(context.Background(), archive.Options{Store: o.store.direct(), Cluster: "shop", Group: o.group})
	o.must(err)
	return ar
}

// newSingleHost returns a host without peers that is not part of the cluster.
func (o *archiveOperator) newSingleHost(cluster, name string, disk *crashmem.FS, extra string) *simHost {
	h := &simHost{cluster: cluster, name: name, settings: simSettings{token: "private"}, disk: disk, extra: extra}
	o.t.Cleanup(func() { o.kill(h) })
	return h
}

func ignoreEvent(admin.Event) {}

// backup tries to take a backup, and returns its id or "".
func (o *archiveOperator) backup(h *simHost) string {
	if h.process == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	result, err := admin.Backup.Call(ctx, h.process.admin, admin.BackupRequest{}, ignoreEvent)
	o.logf("at %s: backup %s at %s: %v", h.name, result.ID, result.Position, err)
	return result.ID
}

func (o *archiveOperator) mustBackup(h *simHost) string {
	o.t.Helper()
	id := o.backup(h)
	if id == "" {
		o.failWithStatus("the backup fails")
	}
	return id
}

func (o *archiveOperator) randomBackup() { o.backup(pick(o.rng, o.data...)) }

func (o *archiveOperator) randomStop() {
	h := pick(o.rng, o.hosts...)
	o.logf("stop and start %s", h.name)
	o.stop(h)
	o.start(h)
}

func (o *archiveOperator) randomSwitchover() {
	o.order(pick(o.rng, o.data...), commandTimeout, admin.SwitchoverRequest{To: pick(o.rng, o.data...).name})
}

func (o *archiveOperator) randomReseed() {
	h := pick(o.rng, o.data...)
	o.order(h, commandTimeout, admin.ReseedRequest{Node: h.name, Archive: true})
}

// mistake makes one of the mistakes that need no consent to data loss afterwards.
func (o *archiveOperator) mistake() {
	time.Sleep(time.Second)
	pick(o.rng,
		o.noMistake, o.missingPeers, o.otherTokenStore, o.promoteBothSides, o.emptyDirectory, o.allVolumesMissing,
		o.foreignDirectory, o.restoredDirectory, o.oldCopyRanAlone, o.oldCopy)(pick(o.rng, o.data...))
}

// plannedStops ends with all nodes stopped. The archive must then have every write.
func (o *archiveOperator) plannedStops() {
	o.logf("OPERATION: planned stops")
	o.act(o.randomStop, o.randomSwitchover, o.randomBackup, o.randomReseed)
	o.recover()
	o.awaitArchive()
	o.randomSwitchover()
	o.stopAll()
	o.audit()
}

// clone starts a copy of a disk with the archive settings of the original. The cluster has archived
// a write since, because the copy could not tell otherwise.
func (o *archiveOperator) clone() {
	original := pick(o.rng, o.data...)
	o.logf("MISTAKE: a clone of %s is started", original.name)
	h := o.newSingleHost("shop", original.name, original.copyDisk(), original.extra)
	o.awaitArchive()
	for range 2 {
		o.start(h)
		time.Sleep(100 * time.Millisecond)
		o.order(h, commandTimeout, admin.PromoteRequest{})
		served := h.process != nil && h.command("SET "+cloneKey+" 1") == "+OK"
		time.Sleep(2 * archiveInterval)
		if served && !slices.Contains(h.status().AlarmNames, archiving.AlarmArchive) {
			o.t.Fatal("the clone serves without an alarm about the archive (R26)")
		}
		o.backup(h)
		o.stop(h)
	}
	o.audit()
}

// mustFindDamage runs backup check.
func (o *archiveOperator) mustFindDamage() {
	o.t.Helper()
	if _, err := o.openArchive().Check(context.Background(), true, func(archive.Progress) {}); !errors.Is(err, archive.ErrDamaged) {
		o.t.Fatalf("backup check returns %v for a damaged archive", err)
	}
}

// damagedBackup damages every object of the backups. The backup after a check must be restorable.
func (o *archiveOperator) damagedBackup() {
	o.logf("OPERATION: the backups are damaged")
	active := o.active()
	o.mustBackup(active)
	keys := o.store.keys(path.Join("shop", o.group, "objects"))
	for _, key := range keys {
		o.store.flip(key)
	}
	o.must(o.store.direct().Delete(context.Background(), pick(o.rng, keys...)))
	o.awaitArchive()
	if notes, err := o.openArchive().Notes(context.Background()); err == nil && o.logComplete && len(notes.Gaps) == 0 {
		o.audit() // from the log alone
	}
	o.mustFindDamage()
	id := o.mustBackup(active)
	o.awaitArchive()
	h, _ := o.restore(builder.Options{Backup: id})
	o.account(h)
	o.kill(h)
}

// damagedLog damages a chunk of the log. After a check and a backup, no write may be missing.
func (o *archiveOperator) damagedLog() {
	o.awaitArchive()
	keys := o.store.keys(path.Join("shop", o.group, "log"))
	key := pick(o.rng, pick(o.rng, keys...), keys[len(keys)-1])
	o.logf("OPERATION: %s is damaged", key)
	o.store.flip(key)
	o.logComplete = false
	o.mustFindDamage()
	o.mustBackup(o.active())
	o.awaitArchive()
	o.audit()
}

// beginOutage makes the store fail for all nodes, until the returned function is called.
func (o *archiveOperator) beginOutage() (end func()) {
	fault := pick(o.rng, storeRefuses, storeStalls)
	o.logf("OPERATION: the store %s", fault)
	o.store.setFault(fault)
	return func() { o.store.setFault(storeWorks) }
}

// outage lets the cluster go on without its store. The archive must be complete afterwards.
func (o *archiveOperator) outage() {
	end := o.beginOutage()
	o.active() // writes continue
	o.act(o.randomCommand, o.randomFault, o.randomStop, o.randomSwitchover, o.randomBackup)
	o.recover()
	end()
	o.awaitArchive()
	o.audit()
}

// expire keeps as little as it can. It may refuse because of earlier damage.
func (o *archiveOperator) expire() {
	o.randomBackup()
	o.awaitArchive()
	result, err := o.openArchive().Expire(context.Background(), archive.RetentionPolicy{Keep: 1})
	o.logf("OPERATION: expire %v: %v", result.Backups, err)
	o.logComplete = false
	o.audit()
}

// logShipping promotes a standby after its source has stopped. It must have every write.
func (o *archiveOperator) logShipping() {
	o.logf("OPERATION: log shipping")
	h := o.newSingleHost("shop-dr", "z", crashmem.New(), fmt.Sprintf("ship: {url: %q, of: shop}\n", o.url))
	o.start(h)
	o.act(o.randomStop, o.randomSwitchover, o.randomBackup, func() {
		o.kill(h)
		o.start(h)
	})
	o.recover()
	o.awaitArchive()
	o.stopAll()
	if h.process == nil {
		o.t.Fatal("the log-shipping standby does not start")
	}
	_, err := admin.Promote.Call(context.Background(), h.process.admin, admin.PromoteRequest{AllowDataLoss: true}, ignoreEvent)
	o.must(err)
	o.account(h)
	o.kill(h)
}
