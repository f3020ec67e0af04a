//go:build e2e

package migration

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/test/support/cluster"
	"repld/test/support/loopdisk"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/seed"
	"repld/test/support/testenv"
)

const (
	// appending makes a node append each second, because it does so before a scheduled snapshot.
	appending   = "--appendonly yes --save 1 1"
	aofFiles    = "appendonlydir/appendonly.aof.*"
	aofIncr     = "appendonlydir/*.incr.aof"
	aofManifest = "appendonlydir/appendonly.aof.manifest"
	// guardHead begins each append. The next byte is 0 once that is committed.
	guardHead = "*2\r\n$6\r\nSELECT\r\n$"
)

// addBallast gives the AOF room for appends.
func addBallast(t *testing.T, c *redis.Client, bytes int) {
	value := make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	cluster.Must(t, c.Do(t.Context(), "SET", "ballast", value).Err())
}

// randomWrite extends churn to the other types.
func randomWrite(r *rand.Rand, clock *int, fieldTTLs bool) []string {
	if r.IntN(4) > 0 {
		return churn(r, clock)
	}
	lines := []string{
		"SET t$ #", "SET t$ # EX 9999#", "INCR n$", "APPEND t$ #", "DEL t$", "PERSIST t$",
		"SETRANGE huge #000 #", "SETBIT bits #00 1", "PFADD sketch$ #", "GEOADD geo$ 1.# 2.# m#",
		"SET short$ # PX 1#", "RPUSH shortlist #", "PEXPIRE shortlist 1#",
		"LSET long #0 x$", "LREM long 1 x$", "LINSERT long BEFORE x$ #",
	}
	if fieldTTLs {
		lines = append(lines, "HSET fields f0 # f1 #", "HEXPIRE fields 9999# FIELDS 1 f$")
	}
	replacer := strings.NewReplacer("$", strconv.Itoa(r.IntN(2)), "#", strconv.Itoa(1+r.IntN(99)))
	switch r.IntN(200) {
	case 0:
		return []string{"FUNCTION", "LOAD", "REPLACE",
			fmt.Sprintf("#!lua name=n\nredis.register_function('n', function() return %d end)", *clock)}
	case 1:
		return []string{"EVAL", "redis.call('SELECT', 3); return redis.call('FLUSHDB')", "0"}
	}
	return strings.Fields(replacer.Replace(lines[r.IntN(len(lines))]))
}

// aofHistory has each state that a node had, by the value of a key that each transaction sets.
type aofHistory struct {
	t      *testing.T
	states map[string]map[string]string
}

func (h aofHistory) read(c *redis.Client) (step string, state map[string]string) {
	state = contentWithFieldTTLs(h.t, c)
	maps.DeleteFunc(state, func(name, _ string) bool { return strings.Contains(name, " short") })
	inDatabase := func(db int, command string) string {
		script := fmt.Sprintf("redis.call('SELECT', %d); return redis.call(%s)", db, command)
		return c.Eval(h.t.Context(), script, nil).String()
	}
	state["size of 3"] = inDatabase(3, "'DBSIZE'")
	return inDatabase(2, "'GET', 'step'"), state
}

func (h aofHistory) record(c *redis.Client) {
	step, state := h.read(c)
	h.states[step] = state
}

// write sends a transaction, and records the result.
func (h aofHistory) write(c *redis.Client, commands [][]string) {
	p := c.TxPipeline()
	for _, words := range commands {
		args := make([]any, len(words))
		for i, w := range words {
			args[i] = w
		}
		p.Do(h.t.Context(), args...)
	}
	p.Do(h.t.Context(), "SELECT", 2)
	step := p.Incr(h.t.Context(), "step")
	p.Do(h.t.Context(), "SELECT", 0)
	_, _ = p.Exec(h.t.Context()) // random commands may fail
	cluster.Must(h.t, step.Err())
	h.record(c)
}

// aofCopy has the contents of the files of an AOF, by their names.
type aofCopy map[string]string

// listed returns the names in the manifest.
func (a aofCopy) listed() (names []string) {
	for line := range strings.Lines(a[aofManifest]) {
		names = append(names, "appendonlydir/"+strings.Fields(line)[1])
	}
	return names
}

func (a aofCopy) isComplete() bool {
	return !slices.ContainsFunc(a.listed(), func(name string) bool {
		_, found := a[name]
		return !found
	})
}

func (a aofCopy) restore(s *site) {
	s.shell("rm -rf ./*; mkdir appendonlydir")
	for name, text := range a {
		s.write(name, text)
	}
}

// copyAOF reads one file after the other, as cp does, and leaves out those that vanish.
func (s *site) copyAOF() aofCopy {
	copied := aofCopy{}
	names, _ := fs.Glob(os.DirFS(s.dir), aofFiles) // a valid pattern
	for _, name := range names {
		if text, err := os.ReadFile(filepath.Join(s.dir, name)); err == nil {
			copied[name] = string(text)
		}
	}
	return copied
}

// requireLoads starts a program on an AOF, and returns it once it has a state of the history.
func (h aofHistory) requireLoads(s *site, program string, aof aofCopy) (*proc.Process, *redis.Client) {
	h.t.Helper()
	aof.restore(s)
	p, c := s.start(program, "--appendonly yes --save")
	step, got := h.read(c)
	requireEqual(h.t, step, got, h.states[step])
	if strings.Contains(p.Output(), "CRITICAL") {
		h.t.Errorf("Redis has refused commands:\n%s", p.Output())
	}
	return p, c
}

func requireNoLoad(s *site, program string, aof aofCopy) {
	s.t.Helper()
	aof.restore(s)
	p := proctest.Start(s.t, s.command(program, "--appendonly yes"))
	if cluster.Must(s.t, p.Wait(time.Minute)); p.State().Success() {
		s.t.Errorf("%s accepts a copy that lacks a part", program)
	}
}

// copyChanges calls changed and copies the AOF whenever a name or a size in its directory changes,
// until stop is called.
func (s *site) copyChanges(changed func()) (stop func() []aofCopy) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var copies []aofCopy
	var copier sync.WaitGroup
	copier.Go(func() {
		for was := ""; ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
			now := ""
			names, _ := filepath.Glob(filepath.Join(s.dir, aofFiles)) // a valid pattern
			for _, name := range names {
				if info, err := os.Stat(name); err == nil {
					now += fmt.Sprint(name, info.Size())
				}
			}
			if now != was {
				if was != "" {
					changed()
				}
				copies = append(copies, s.copyAOF())
				was = now
			}
		}
	})
	return func() []aofCopy {
		cancel()
		copier.Wait()
		return copies
	}
}

// R33
func TestRedisLoadsEachCopyOfAOF(t *testing.T) {
	t.Parallel()
	loadEachCopyOfAOF(t, nil)
}

// R33. It is not parallel, because the mount namespaces of other tests would hold its disk.
func TestRedisLoadsAOFAfterPowerCuts(t *testing.T) {
	testenv.Long(t)
	if why := loopdisk.SkipReason(); why != "" {
		testenv.Missing(t, "loop-device", "%s", why)
	}
	disk, err := loopdisk.New(t.TempDir(), "d", 1<<30)
	cluster.Must(t, err)
	t.Cleanup(func() { cluster.Must(t, disk.Remove()) })
	loadEachCopyOfAOF(t, disk)
}

// loadEachCopyOfAOF interrupts appends and rewrites by kills. With a disk, it also cuts its power.
func loadEachCopyOfAOF(t *testing.T, disk *loopdisk.Disk) {
	s, restored := newSite(t), newSite(t)
	if disk != nil {
		s.dir = disk.Mount
	}
	h := aofHistory{t, map[string]map[string]string{}}
	r, clock := rand.New(rand.NewPCG(seed.Seed(t), 1)), 0
	version := s.shell("redis-server --version")
	fieldTTLs := strings.HasPrefix(version, "Redis server v=8")
	p, c := s.start(s.repld, appending)
	addBallast(t, c, 256<<10)
	fill(t, c, 150)
	runCommands(c, "DEL edges") // see rdb.IsNonPortableStreamString
	runCommands(c, "SET huge x\nSETRANGE huge 100000 x")
	runCommands(c, "RPUSH long"+strings.Repeat(" 1 2 3", 1000))
	if fieldTTLs {
		runCommands(c, "HSET kept f0 v\nHEXPIRE kept 9999 FIELDS 1 f0")
	}
	h.write(c, nil)
	write := func() {
		var commands [][]string
		for range 1 << r.IntN(7) {
			commands = append(commands, randomWrite(r, &clock, fieldTTLs))
		}
		h.write(c, commands)
	}
	restart := func(program, args string, before func()) {
		t.Helper()
		_, want := h.read(c)
		before()
		p, c = s.start(program, args)
		step, got := h.read(c)
		requireEqual(t, program+" at "+step, got, want)
	}
	restart(s.repld, appending, func() { s.stop(p) })
	var aof aofCopy // with appends
	var complete, incomplete int
	for round := range max(2, rounds()*2/3) {
		cluster.Must(t, c.Save(t.Context()).Err())
		stopCopies := s.copyChanges(func() {})
		cluster.Must(t, c.Save(t.Context()).Err())
		cluster.Until(t, time.Minute, func() error {
			write()
			time.Sleep(100 * time.Millisecond)
			if aof = s.copyAOF(); !aof.isComplete() {
				return os.ErrNotExist
			}
			if appends := strings.Count(aof[aof.listed()[1]], guardHead+"000"); appends < 2 {
				return fmt.Errorf("%d appends", appends)
			}
			return nil
		})
		copies := stopCopies()
		write()
		restart(s.repld, appending, func() {
			victim, changes := p, r.IntN(3)
			stopCopies = s.copyChanges(func() {
				if changes--; changes < 0 {
					victim.Kill()
				}
			})
			cluster.Until(t, time.Minute, func() error { // until the kill
				if round%2 == 1 {
					c.BgRewriteAOF(t.Context())
				}
				if c.Incr(t.Context(), "shortcounter").Err() == nil {
					return os.ErrExist
				}
				return nil
			})
			copies = append(copies, stopCopies()...)
			if disk != nil {
				cluster.Must(t, errors.Join(disk.Cut(), disk.Detach(), disk.Attach()))
			}
			server, _ := h.requireLoads(restored, "redis-server", s.copyAOF())
			server.Kill()
		})
		for _, copied := range copies {
			if !copied.isComplete() {
				requireNoLoad(restored, "redis-server", copied)
				incomplete++
				continue
			}
			server, _ := h.requireLoads(restored, "redis-server", copied)
			server.Kill()
			complete++
		}
	}
	t.Logf("%d copies during changes have loaded, and %d lacked a part", complete, incomplete)
	for _, name := range aof.listed() {
		without := maps.Clone(aof)
		delete(without, name)
		requireNoLoad(restored, "redis-server", without)
		requireNoLoad(restored, s.repld, without)
	}

	// To Redis and back, with appends on both sides.
	cluster.Must(t, c.Save(t.Context()).Err())
	write()
	restart("redis-server", "--appendonly yes", func() {
		runCommands(c, "SHUTDOWN NOSAVE")
		cluster.Must(t, p.WaitSuccess(time.Minute))
	})
	runCommands(c, "RPUSH long later\nSET t0 later")
	restart(s.repld, appending, func() {
		s.stop(p)
		s.requestLoad(appending, "has changed")
	})

	// An append was torn at any byte. Redis keeps its own later writes, and repld loads that too.
	incr := aof[aof.listed()[1]]
	last := strings.LastIndex(incr, guardHead+"000") + len(guardHead)
	aof[aof.listed()[1]] = (incr[:last] + "5" + incr[last+1:])[:last+r.IntN(len(incr)-last)]
	server, c := h.requireLoads(restored, "redis-server", aof)
	runCommands(c, "SET later 1")
	restored.stop(server)
	restored.requireRedisHas("--appendonly yes", "later", "1")
	h.requireLoads(restored, s.repld, aof)
}

func (s *site) awaitInAOF(dir, text string) {
	s.t.Helper()
	s.shell("until grep -aqs " + text + " " + dir + "/" + aofFiles + "; do sleep 0.05; done")
}

func TestAOFIsContinuedAfterStopAndTakenByLastRelease(t *testing.T) {
	t.Parallel()
	released := cluster.Released(t, cluster.LastRelease)
	s := newSite(t)
	p, c := s.start(s.repld, appending)
	addBallast(t, c, 64<<10)
	s.stop(p)
	p, _ = s.start(s.repld, appending)
	s.stop(p)
	p, c = s.start(s.repld, appending)
	base := s.shell("md5sum appendonlydir/*.base.rdb")
	runCommands(c, "SET a appended")
	s.awaitInAOF(".", "appended")
	if now := s.shell("md5sum appendonlydir/*.base.*"); now != base {
		t.Errorf("the base was %s, and is %s", base, now)
	}

	runCommands(c, "XADD stream * f needs-redis-7")
	s.shell("until head -qc 9 appendonlydir/*.base.rdb | grep -q REDIS0010; do sleep 0.05; done")
	runCommands(c, "SET b again")
	s.awaitInAOF(".", "again")
	s.shell("until redis-cli INFO | grep -q rdb_changes_since_last_save:0; do sleep 0.05; done")
	p.Kill()
	for i, start := range [][2]string{{released, "redis-server "}, {s.repld, ""}} {
		p, c = s.start(start[0], start[1]+appending)
		if got := c.Incr(t.Context(), "starts").Val(); got != int64(i+1) {
			t.Fatalf("start %d counts %d", i+1, got)
		}
		s.stop(p)
	}
	s.shell("[ $(ls appendonlydir | wc -l) = 3 ]; ls appendonlydir/*.base.rdb")
	s.requireRedisHas("--appendonly yes", "starts", "2")
	s.start(s.repld, appending) // Redis has written nothing
}

// R33
func TestStopLeavesAllWritesInAOF(t *testing.T) {
	t.Parallel()
	const args = "--appendonly yes --save"
	s := newSite(t)
	for i, stop := range []string{
		"redis-cli SHUTDOWN NOSAVE", // there is no AOF yet
		"redis-cli SHUTDOWN NOSAVE",
		"redis-cli CONFIG SET appendonly no; redis-cli SHUTDOWN NOSAVE",
		"redis-cli -e SAVE; rm -r appendonlydir; redis-cli BGREWRITEAOF; redis-cli SHUTDOWN",
		// The port stays open too.
		"kill $(cat pid); while ss -Hltn | grep -q :6379; do :; done",
		// An obstacle stands for a save that does not end in time.
		"mkdir -p temp-dump.rdb.repld/obstacle; redis-cli SHUTDOWN FORCE",
	} {
		p, _ := s.start(s.repld, "--pidfile pid "+args)
		copied := newSite(t)
		s.shell(fmt.Sprintf("redis-cli SET last %d; %s; cp -r appendonlydir %s", i, stop, copied.dir))
		cluster.Must(t, p.Wait(time.Minute))
		copied.requireRedisHas(args, "last", strconv.Itoa(i))
	}
}

// R33
func TestShutdownReportsIncompleteAOF(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p, _ := s.start(s.repld, "--appendonly yes")
	s.shell(`redis-cli SET a 1; redis-cli -e SAVE; echo other >appendonlydir/appendonly.aof.manifest
		redis-cli SHUTDOWN NOSAVE | grep 'the AOF lacks writes'`)
	if cluster.Must(t, p.Wait(time.Minute)); p.State().ExitCode() != 1 {
		t.Errorf("%v\n%s", p.State(), p.Output())
	}
}

// R33: the signal arrives before the node has applied the end of its log.
func TestStopJustAfterKillAndStartCompletesAOF(t *testing.T) {
	t.Parallel()
	const args = "--appendonly yes"
	s := newSite(t)
	for i := range 3 {
		p, c := s.start(s.repld, args)
		addBallast(t, c, 4<<20)
		runCommands(c, fmt.Sprint("SET last ", i))
		p.Kill()
		p = proctest.Start(t, s.command(s.repld, args))
		s.shell("until ss -Hltn | grep -q :6379; do :; done")
		s.stop(p)
		s.requireRedisHas(args, "last", strconv.Itoa(i))
	}
}

func TestDeletedDataLeavesAOF(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	_, c := s.start(s.repld, appending)
	addBallast(t, c, 64<<10)
	fillList := "RPUSH k" + strings.Repeat(" "+strings.Repeat("v", 1000), 200)
	for _, x := range [][2]string{
		{"SETRANGE k 200000 v", "DEL k"},
		{fillList, "LTRIM k 0 60"},
		{fillList + "\nMOVE k 1", "SWAPDB 1 2"},
	} {
		runCommands(c, x[0]+"\nSET erased 1\nSAVE\n"+x[1]+"\nDEL erased")
		s.shell("redis-cli -n 2 FLUSHDB; while grep -aqs erased " + aofFiles + "; do sleep 0.05; done")
	}
}

func TestStandbyAppendsToItsAOF(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	replctl := cluster.Binary(t, "replctl")
	s.shell("mkdir a b c; " + replctl + " init redis a=127.0.0.1 b=127.0.0.2 c=127.0.0.3 " +
		"--redis-server --dir conf")
	p, c := s.start(s.repld, "--dir a")
	addBallast(t, c, 64<<10)
	s.stop(p)
	node := func(name, ip string) string {
		return "REPLD_CONFIG=conf/" + name + "/repld.yml REPLD_LISTEN=" + ip + ":7600 " +
			"REPLD_ADMIN_HTTP=" + ip + ":7601 "
	}
	third := proctest.Start(t, s.command("env", node("c", "127.0.0.3")+s.repld+" --dir c --bind 127.0.0.3"))
	startB := node("b", "127.0.0.2") + s.repld + " --dir b --bind 127.0.0.2 " + appending
	standby := proctest.Start(t, s.command("env", startB))
	p, c = s.start("env", node("a", "127.0.0.1")+s.repld+" --dir a --bind 127.0.0.1")
	s.shell("cd a; " + replctl + " wait --nodes")
	// A base has the value as it is. Only an append has a command.
	s.shell("until grep -aq RPUSH b/" + aofIncr + "; do redis-cli RPUSH list x; sleep 0.2; done")
	runCommands(c, "SET last appended")
	s.awaitInAOF("b", "appended")

	s.shell("cd b; " + replctl + " reseed b; " + replctl + " wait --nodes")
	runCommands(c, "SET last reseeded")
	s.awaitInAOF("b", "reseeded")

	// As the active, it hands its role over before it completes the AOF.
	s.shell("cd b; " + replctl + " switchover b; " + replctl + ` wait --nodes
		redis-cli -e -h 127.0.0.2 SAVE
		redis-cli -e -h 127.0.0.2 SET last stopped
		redis-cli -h 127.0.0.2 SHUTDOWN NOSAVE`)
	cluster.Must(t, standby.WaitSuccess(time.Minute))
	if strings.Contains(standby.Output(), "cannot take an append") {
		t.Error("the stop has rewritten the AOF")
	}
	restored := newSite(t)
	s.shell("cp -r b/appendonlydir " + restored.dir)
	restored.requireRedisHas("--appendonly yes", "last", "stopped")

	// Just after its peers, it has neither a successor nor a lease.
	standby = proctest.Start(t, s.command("env", startB))
	s.shell("cd a; " + replctl + " wait --nodes; " + replctl + " switchover b; " + replctl + ` wait --nodes
		redis-cli -e -h 127.0.0.2 SAVE
		redis-cli -e -h 127.0.0.2 SET last alone`)
	p.Kill()
	third.Kill()
	cluster.Must(t, standby.Signal(syscall.SIGTERM))
	cluster.Must(t, standby.Wait(time.Minute))
	restored = newSite(t)
	s.shell("cp -r b/appendonlydir " + restored.dir)
	restored.requireRedisHas("--appendonly yes", "last", "alone")
}
