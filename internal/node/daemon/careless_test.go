//go:build integration

package daemon

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/crashmem"
	"repld/test/support/testenv"
	"repld/wal"
)

var carelessLayouts = []simSettings{
	{token: "private"},
	{token: "folder"},
	{peers: "ab", token: "private"},
	{peers: "ab", token: "folder"},
	{peers: "abw", token: "raft", automatic: true},
	{peers: "abc", token: "private"},
	{peers: "abc", token: "raft", automatic: true},
	{peers: "abc", token: "folder", automatic: true},
}

// TestCarelessOperator makes each mistake once, in random order, among random commands without
// consent flags, power failures and silent nodes. One history never has two actives (R2), and after
// a mistake is reverted the documented commands bring back every acknowledged write (R20, R23).
//
// docs/operating/histories.md names the mistakes that cannot be detected, which are excluded here.
// The subtests archive-N add an archive and the operations on it (R26; see [runWithArchive]).
//
// CARELESS_SEED runs one seed, CARELESS_FOR=20m the following ones too; CARELESS_LOG=1 shows logs.
// A seed fixes the operator's choices, but not the scheduling of goroutines.
func TestCarelessOperator(t *testing.T) {
	first := testenv.Size(5, 0) // the short form has the layouts with three data nodes
	count := len(carelessLayouts) - first
	chosen, err := strconv.Atoi(os.Getenv("CARELESS_SEED"))
	if err == nil {
		first, count = chosen, 1
	}
	duration, _ := time.ParseDuration(os.Getenv("CARELESS_FOR"))
	end := time.Now().Add(duration)
	for seed := first; seed < first+count || time.Now().Before(end); seed++ {
		bubble.Run(t, fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Log("replay:", testenv.Replay(t.Name(), fmt.Sprint("CARELESS_SEED=", seed)))
			newOperator(t, seed).run()
		})
		if err == nil || duration > 0 || slices.Contains(archiveSeeds, seed) {
			bubble.Run(t, fmt.Sprint("archive-", seed), func(t *testing.T) {
				t.Log("replay:", testenv.Replay(t.Name(), fmt.Sprint("CARELESS_SEED=", seed)))
				runWithArchive(t, seed)
			})
		}
	}
}

// operator is the careless operator, and the client that judges the outcome.
type operator struct {
	*simCluster
	rng     *rand.Rand
	correct simSettings
	data    []*simHost
	old     map[*simHost]*crashmem.FS // copies of the directories of the new cluster
	single  *crashmem.FS              // copy of node a from before it had peers

	writes int
	acked  []string
	acks   map[string]ack // by key
	epoch  wal.Epoch      // of the last acknowledged write
	holder string
}

// ack says when a write was acknowledged, and between which LSNs its record lies.
type ack struct {
	at          time.Time
	first, last wal.LSN
}

func newOperator(t *testing.T, seed int) *operator {
	o := &operator{
		simCluster: &simCluster{t: t, dir: t.TempDir(), net: newSimNetwork()},
		rng:        rand.New(rand.NewPCG(uint64(seed), 0)),
		correct:    carelessLayouts[seed%len(carelessLayouts)],
		old:        map[*simHost]*crashmem.FS{},
		acks:       map[string]ack{},
	}
	for _, name := range cmp.Or(o.correct.peers, "a") {
		h := &simHost{name: string(name), settings: o.correct, disk: crashmem.New()}
		if o.hosts = append(o.hosts, h); name != 'w' {
			o.data = append(o.data, h)
		}
	}
	t.Cleanup(func() {
		for _, h := range o.hosts {
			o.kill(h)
		}
		time.Sleep(time.Minute) // simulated: abandoned calls reach their timeouts
	})
	return o
}

// setUp grows a single node into the cluster, and keeps the copies that later mistakes use.
func (o *operator) setUp() {
	o.single = o.runAlone("a", crashmem.New(), 1)
	o.hosts[0].disk = o.runAlone("a", o.single, 1)
	o.recover()
	for _, h := range o.data {
		o.old[h] = h.copyDisk()
	}
}

func (o *operator) run() {
	o.setUp()
	mistakes := []func(*simHost){
		o.noMistake, o.missingPeers, o.otherTokenStore, o.promoteBothSides, o.emptyDirectory,
		o.allVolumesMissing, o.foreignDirectory, o.restoredDirectory, o.oldCopyRanAlone, o.oldCopy,
		o.oldCopyPromoted, o.standbyMissingPeers,
	}
	for _, i := range o.rng.Perm(len(mistakes)) {
		o.write()
		time.Sleep(time.Second)
		mistakes[i](pick(o.rng, o.data...))
		o.recover()
	}
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func (o *operator) logf(format string, args ...any) {
	o.t.Log(time.Now().Format("04:05.000"), cmp.Or(o.group, "default")+":", fmt.Sprintf(format, args...))
}

// runAlone starts a copy of disk several times without peers, where no client reaches it.
func (o *operator) runAlone(name string, disk *crashmem.FS, starts wal.Epoch) *crashmem.FS {
	h := &simHost{name: name, settings: simSettings{token: "private"}, disk: disk}
	h.disk = h.copyDisk()
	for range starts {
		o.start(h)
		time.Sleep(50 * time.Millisecond)
		o.kill(h)
	}
	return h.disk
}

// write writes to every node that calls itself active, and returns one that acknowledged.
func (o *operator) write() (active *simHost) {
	for _, h := range o.data {
		before := h.status()
		if before.Role != admin.RoleActive {
			continue
		}
		if !o.writeTo(h) {
			continue
		}
		active = h
		if h.status().Epoch != before.Epoch {
			continue
		}
		if before.Epoch < o.epoch || before.Epoch == o.epoch && h.name != o.holder {
			o.t.Fatalf("two actives: %s acknowledges in epoch %d, after %s did in epoch %d",
				h.name, before.Epoch, o.holder, o.epoch)
		}
		o.epoch, o.holder = before.Epoch, h.name
		o.hasAll(h)
	}
	return active
}

// writeTo writes a new key, and reports whether h acknowledged it.
func (o *operator) writeTo(h *simHost) bool {
	o.writes++
	key, first := fmt.Sprint("key", o.writes), h.status().End.LSN+1
	if h.command("SET "+key+" 1") != "+OK" {
		return false
	}
	o.acked, o.acks[key] = append(o.acked, key), ack{time.Now(), first, h.status().End.LSN}
	return true
}

// hasAll reports whether h answers a read, and fails the test if it lacks an acknowledged key.
func (o *operator) hasAll(h *simHost) bool {
	count, answered := strings.CutPrefix(h.command("EXISTS "+strings.Join(o.acked, " ")), ":")
	if answered && count != strconv.Itoa(len(o.acked)) {
		o.t.Fatalf("%s serves %s of %d acknowledged keys", h.name, count, len(o.acked))
	}
	return answered
}

const commandTimeout = 8 * time.Second

// order sends an admin request to a host, and interrupts it after timeout.
func (o *operator) order(at *simHost, timeout time.Duration, request any) {
	if at.process == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var err error
	switch client, quiet := at.process.admin, func(admin.Event) {}; r := request.(type) {
	case admin.PromoteRequest:
		_, err = admin.Promote.Call(ctx, client, r, quiet)
		o.logf("at %s: promote %s, sync 0 %t: %v", at.name, r.Node, r.Sync != nil, err)
	case admin.SwitchoverRequest:
		_, err = admin.Switchover.Call(ctx, client, r, quiet)
		o.logf("at %s: switchover %s: %v", at.name, r.To, err)
	case admin.ReseedRequest:
		_, err = admin.Reseed.Call(ctx, client, r, quiet)
		o.logf("at %s: reseed %s: %v", at.name, r.Node, err)
	case admin.DemoteRequest:
		_, err = admin.Demote.Call(ctx, client, r, quiet)
		o.logf("at %s: demote %s: %v", at.name, r.Node, err)
	}
}

// randomCommand gives a command at any node. It may be interrupted, and it may be repeated.
func (o *operator) randomCommand() {
	at, target := pick(o.rng, o.hosts...), pick(o.rng, o.data...).name
	request := pick[any](o.rng,
		admin.PromoteRequest{Node: target}, admin.PromoteRequest{Node: target, Sync: new(0)},
		admin.SwitchoverRequest{To: target}, admin.DemoteRequest{Node: target},
		admin.ReseedRequest{Node: target})
	for range 1 + o.rng.IntN(2) {
		o.order(at, pick(o.rng, commandTimeout, time.Duration(o.rng.IntN(4000))*time.Microsecond), request)
	}
}

func (o *operator) randomFault() {
	h, fault := pick(o.rng, o.hosts...), pick(o.rng, "kill", "restart", "silence", "resume")
	o.logf("%s %s", fault, h.name)
	if fault == "kill" || fault == "restart" {
		o.kill(h)
	}
	if fault != "kill" {
		o.start(h)
		o.silence(h, fault == "silence")
	}
}

// act takes a few steps of the given kinds, with writes between them.
func (o *operator) act(kinds ...func()) {
	for range 5 {
		pick(o.rng, kinds...)()
		time.Sleep(pick(o.rng, 0, 0, 100*time.Millisecond, 2*time.Second))
		o.write()
	}
}

// recover starts all nodes and follows the manual until all of them serve or replicate.
func (o *operator) recover() {
	o.logf("recover")
	for round := range 60 {
		for _, h := range o.hosts {
			if h.status().Node == "" {
				o.kill(h) // it has exited
			}
			o.start(h)
			o.silence(h, false)
		}
		time.Sleep(time.Second)
		active := o.write()
		if active == nil {
			if round%3 == 2 {
				o.order(o.data[round/3%len(o.data)], commandTimeout, admin.PromoteRequest{})
			}
			continue
		}
		redundant := len(o.data) == 1 || active.status().Sync.K > 0
		if redundant && !slices.ContainsFunc(o.data, notReady) && o.hasAll(active) {
			return
		}
	}
	o.failWithStatus("the cluster does not recover")
}

func (o *operator) failWithStatus(message string) {
	o.t.Helper()
	for _, h := range o.hosts {
		s := h.status()
		o.logf("%s: %s in epoch %d of %s, log %s, alarms %q", h.name, s.Role, s.Epoch, s.Holder, s.End, s.Alarms)
	}
	o.t.Fatal(message)
}

func notReady(h *simHost) bool {
	return h.process == nil || h.process.admin.Ready(context.Background()) != nil
}

func (o *operator) noMistake(*simHost) { o.act(o.randomCommand, o.randomFault) }

// withSettings runs h with wrong settings. The others may first go on without it.
func (o *operator) withSettings(h *simHost, wrong simSettings) {
	o.logf("MISTAKE: %s gets %+v", h.name, wrong)
	o.kill(h)
	time.Sleep(pick(o.rng, 0, 7*time.Second))
	o.write()
	h.settings = wrong
	o.start(h)
	time.Sleep(100 * time.Millisecond)
	if len(o.hosts) > 1 && wrong.peers == "" && h.status().Role == admin.RoleActive {
		o.t.Fatalf("%s promotes itself although it is a member of a cluster (R20)", h.name)
	}
	o.act(o.randomCommand, o.randomFault)
	o.kill(h)
	h.settings = o.correct
}

func (o *operator) missingPeers(h *simHost) { o.withSettings(h, simSettings{token: "private"}) }

// standbyMissingPeers covers the standby of a pair, which the promotion rule alone would let serve.
func (o *operator) standbyMissingPeers(*simHost) {
	active := o.write()
	if i := slices.IndexFunc(o.data, func(h *simHost) bool { return h != active }); i >= 0 {
		o.missingPeers(o.data[i])
	}
}

func (o *operator) otherTokenStore(h *simHost) {
	o.withSettings(h, simSettings{peers: o.correct.peers, token: pick(o.rng, "private", "other")})
}

// promoteBothSides tries to make every node serve alone, before a silent one is suspected.
func (o *operator) promoteBothSides(h *simHost) {
	o.logf("MISTAKE: promotions while %s is silent", h.name)
	alone := admin.PromoteRequest{Sync: new(0)}
	active := cmp.Or(o.write(), h)
	o.silence(h, true)
	o.order(active, time.Second, alone)
	o.order(active, commandTimeout, admin.DemoteRequest{})
	for _, h := range o.data {
		o.order(h, commandTimeout, alone)
		o.write()
	}
}

// withDisk runs h with a wrong directory. If that has received records from the cluster since, the
// original has become an old copy and is not put back.
func (o *operator) withDisk(h *simHost, what string, disk *crashmem.FS, kinds ...func()) {
	o.logf("MISTAKE: %s gets %s", h.name, what)
	o.kill(h)
	original := h.disk
	h.disk = disk
	o.start(h)
	end := h.status().End
	time.Sleep(pick(o.rng, 0, 3*time.Second))
	o.act(kinds...)
	o.start(h)
	o.silence(h, true)
	if h.status().End == end {
		o.kill(h)
		h.disk = original
	}
}

// isolated reports whether nothing outside the data directory knows the history.
func (o *operator) isolated() bool { return o.correct == simSettings{token: "private"} }

func (o *operator) emptyDirectory(h *simHost) {
	if !o.isolated() {
		o.withDisk(h, "an empty directory", crashmem.New(), o.randomCommand, o.randomFault)
	}
}

func (o *operator) foreignDirectory(h *simHost) {
	if !o.isolated() {
		disk := o.runAlone(h.name, crashmem.New(), min(o.epoch+2, 20))
		o.withDisk(h, "a foreign directory", disk, o.randomCommand, o.randomFault)
	}
}

// restoredDirectory uses what a restore produces: a part of the log under a new history id.
func (o *operator) restoredDirectory(*simHost) {
	if !o.isolated() {
		disk := o.runAlone("a", o.single, 0)
		_, err := failover.NewHistory(disk, "/data/groups/default")
		o.must(err)
		o.withDisk(o.data[0], "a restored directory", disk, o.randomCommand, o.randomFault)
	}
}

func (o *operator) oldCopyRanAlone(*simHost) {
	if len(o.data) > 1 && o.epoch < 30 {
		disk := o.runAlone("a", o.single, o.epoch+12)
		o.withDisk(o.data[0], "an old copy that ran alone", disk, o.randomCommand, o.randomFault)
	}
}

// oldCopy injects no faults: only the nodes that saw h further ahead can detect an old copy.
func (o *operator) oldCopy(h *simHost) {
	if len(o.data) > 1 {
		disk := o.runAlone(h.name, o.old[h], 0)
		o.withDisk(h, "an old copy", disk, func() {
			time.Sleep(3 * time.Second) // until its sessions are up
			o.randomCommand()
		})
	}
}

// oldCopyPromoted promotes an old copy while the other node of a pair is down. Nothing can detect
// that, so no client uses it. The other node must keep its data when it returns.
func (o *operator) oldCopyPromoted(*simHost) {
	if o.correct != (simSettings{peers: "ab", token: "private"}) {
		return
	}
	active, standby := o.data[0], o.data[1]
	if o.write() != active {
		active, standby = standby, active
	}
	o.logf("MISTAKE: an old copy of %s is promoted", standby.name)
	old := standby.copyDisk()
	o.write()
	o.write() // its frame records that the write before it is committed
	o.kill(active)
	o.kill(standby)
	standby.disk = old
	o.start(standby)
	o.order(standby, commandTimeout, admin.PromoteRequest{Sync: new(0)})
	o.start(active)
	time.Sleep(5 * time.Second)
	o.kill(standby)
	standby.disk = crashmem.New()
	o.order(active, commandTimeout, admin.PromoteRequest{Sync: new(0), AllowDataLoss: true})
}

func (o *operator) allVolumesMissing(*simHost) {
	if o.correct.token != "folder" && len(o.data) == len(o.hosts) {
		return // neither a token folder nor a witness knows the history
	}
	o.logf("MISTAKE: no data node has its volume")
	volumes := map[*simHost]*crashmem.FS{}
	for _, h := range o.data {
		o.kill(h)
		volumes[h], h.disk = h.disk, crashmem.New()
	}
	for _, h := range o.data {
		o.start(h)
	}
	time.Sleep(3 * time.Second)
	o.act(o.randomCommand, o.randomFault)
	for _, h := range o.data {
		o.kill(h)
		h.disk = volumes[h]
	}
}
