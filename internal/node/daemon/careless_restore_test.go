//go:build integration

package daemon

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"repld/internal/group/archiving"
	"repld/internal/restore/builder"
	"repld/test/support/crashmem"
	"repld/wal"
)

// namedLoss is a range of LSNs of which a command, a log line or an alarm says that it is missing.
type namedLoss struct{ first, last wal.LSN }

func (l namedLoss) covers(a ack) bool { return l.first <= a.last && a.first <= l.last }

func lossAfter(lsn wal.LSN) namedLoss { return namedLoss{lsn + 1, math.MaxUint64} }

// account fails the test unless h serves every acknowledged write that is not named as lost, and
// none of a clone. It returns the keys that are missing.
func (o *archiveOperator) account(h *simHost, named ...namedLoss) (missing []string) {
	o.t.Helper()
	o.await(h.name+" does not serve", func() bool { return h.process != nil && h.command("SET probe 1") == "+OK" })
	if h.command("EXISTS "+cloneKey) != ":0" {
		o.t.Fatalf("%s serves the write of a clone", h.name)
	}
	if h.command("EXISTS "+strings.Join(o.acked, " ")) == ":"+strconv.Itoa(len(o.acked)) {
		return nil
	}
	for _, key := range o.acked {
		a := o.acks[key]
		if h.command("EXISTS "+key) == ":1" {
			continue
		}
		if !slices.ContainsFunc(named, func(l namedLoss) bool { return l.covers(a) }) {
			o.t.Fatalf("%s lacks %s at LSN %d, and only %v is named as lost (R26)", h.name, key, a.last, named)
		}
		missing = append(missing, key)
	}
	o.logf("%s lacks %v, within the named %v", h.name, missing, named)
	return missing
}

// restore restores the group from the archive alone, and starts the result in place of the last.
func (o *archiveOperator) restore(target builder.Options) (*simHost, builder.Result) {
	o.t.Helper()
	dir := filepath.Join(o.dir, "restored")
	o.must(os.RemoveAll(dir))
	target.Archive, target.Of, target.Group = o.openArchive(), "shop", o.group
	target.Cluster, target.Node, target.Dir = "shop-2", "r", dir
	result, err := builder.Run(context.Background(), target)
	o.logf("restore: backup %q at %s, up to %s: %v", result.Backup, result.From, result.Position, err)
	o.must(err)
	h := o.newSingleHost("shop-2", "r", crashmem.New(), "")
	h.realDir = dir
	o.start(h)
	return h, result
}

// audit restores the end of the archive and accounts for every acknowledged write.
func (o *archiveOperator) audit(named ...namedLoss) {
	o.t.Helper()
	h, _ := o.restore(builder.Options{})
	o.account(h, named...)
	o.kill(h)
}

var unarchivedLine = regexp.MustCompile(`stops before its log is archived.* records="(?:LSN (\d+) to|up to LSN) (\d+)"`)

// stopAll stops the nodes in random order, and returns what they name as not archived.
func (o *archiveOperator) stopAll() (named []namedLoss) {
	for _, i := range o.rng.Perm(len(o.hosts)) {
		o.write()
		o.logf("stop %s", o.hosts[i].name)
		for _, match := range unarchivedLine.FindAllStringSubmatch(o.stop(o.hosts[i]), -1) {
			first, _ := strconv.ParseUint(match[1], 10, 64) // 0 if the line has none
			last, _ := strconv.ParseUint(match[2], 10, 64)
			named = append(named, namedLoss{wal.LSN(first), wal.LSN(last)})
		}
	}
	return named
}

// destroy removes every node with its disk.
func (o *archiveOperator) destroy() {
	for _, h := range o.hosts {
		o.kill(h)
		h.disk = nil
	}
}

// The following functions end a run. Each destroys all nodes and accounts for the writes.

// endWithStop may lose nothing, because the store works.
func (o *archiveOperator) endWithStop() {
	o.stopAll()
	o.destroy()
	o.audit()
}

// endWithStopInOutage may lose what the nodes name as they stop.
func (o *archiveOperator) endWithStopInOutage() {
	defer o.beginOutage()()
	named := o.stopAll()
	o.destroy()
	o.audit(named...)
}

// endWithPowerFailure may lose the last archive.interval, after the point that the restore prints.
func (o *archiveOperator) endWithPowerFailure() {
	for range 6 {
		time.Sleep(pick(o.rng, 0, archiveInterval/3, archiveInterval))
		o.write()
	}
	due := time.Now().Add(-archiveInterval * 5 / 4)
	o.destroy()
	h, result := o.restore(builder.Options{})
	for _, key := range o.account(h, lossAfter(result.Position.LSN)) {
		if at := o.acks[key].at; at.Before(due) || at.Before(result.RecoveryPoint) {
			o.t.Fatalf("%s of %s is lost; it was due by %s, and the recovery point is %s", key, at, due, result.RecoveryPoint)
		}
	}
}

// endWithPowerFailureInOutage may lose what the status shows as not archived, under an alarm.
func (o *archiveOperator) endWithPowerFailureInOutage() {
	defer o.beginOutage()()
	active := o.active()
	o.await("no alarm says that the archive is behind", func() bool {
		time.Sleep(archiveInterval)
		return slices.Contains(active.status().AlarmNames, archiving.AlarmArchive)
	})
	named := lossAfter(active.status().Archive.Archived.LSN)
	o.destroy()
	o.audit(named)
}
