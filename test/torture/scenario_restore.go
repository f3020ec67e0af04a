package torture

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/wal"
)

func restoreScenario() scenario {
	return scenario{
		name: "restore", share: 3, kills: true, faultIDs: []string{"P1", "P2", "D23"},
		about: "restore in place with faulty checkpoints, kill nodes and the object store during backups, wipe all nodes, then restore to an LSN, a time and the latest state while killing the restore",
		skipReason: func(o Options) string {
			if _, err := os.Stat(siblingBinary(o, "replctl")); err != nil {
				return "requires replctl in the same directory as repld"
			}
			return ""
		},
		run: runRestore,
	}
}

// siblingBinary returns the path of a program in repld's directory.
func siblingBinary(o Options, name string) string { return filepath.Join(filepath.Dir(o.Repld), name) }

// restoreRun holds the additional state of the restore scenario.
type restoreRun struct {
	*scenarioRun
	store          *archiveStore
	cluster        string // name of the current cluster
	round          int
	recoveryPoints []recoveryPoint
	took           time.Duration // duration of an uninterrupted restore
	writer         *writer

	backupKills, storeKills, restoreKills, restores, undos int
}

// recoveryPoint is a moment without writes, and the digest of the active's state at that moment.
type recoveryPoint struct {
	at     wal.Position
	time   time.Time
	digest wal.Hash
}

// runRestore ends each round by restoring the cluster's archive under a new cluster name.
func runRestore(_ context.Context, p *scenarioRun) error {
	c := &restoreRun{scenarioRun: p, cluster: "shop-0", took: time.Second}
	var err error
	if c.store, err = newArchiveStore(p); err != nil {
		return err
	}
	data := filepath.Join(p.dir, "a-0")
	for p.nextRound() {
		c.round = p.row.Rounds
		if err := c.runCluster(data); err != nil {
			return fmt.Errorf("round %d, cluster %s: %w", c.round, c.cluster, err)
		}
		next := fmt.Sprintf("shop-%d", c.round)
		if data, err = c.restoreAll(next); err != nil {
			return fmt.Errorf("round %d, restore of %s: %w", c.round, c.cluster, err)
		}
		c.cluster = next
	}
	p.note("kills: %d of nodes during a backup, %d of the object store (%s), %d of restore processes; %d restores matched the expected digest", c.backupKills, c.storeKills, c.store.kind(), c.restoreKills,
		c.restores)
	p.note("%d restores in place, each with faults in the checkpoints of two nodes", c.undos)
	return nil
}

// runCluster runs one round of writes, backups and recovery points. It then kills all nodes and
// deletes their directories.
func (c *restoreRun) runCluster(data string) error {
	c.env = map[string][]string{}
	for _, n := range []string{"a", "b", "c"} {
		c.env[n] = storeEnv
	}
	l := fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, data: map[string]string{"a": data}}
	l.settings = harness.Settings{
		"cluster":           c.cluster,
		"archive":           harness.Settings{"url": c.store.url, "interval": "200ms", "role": "any"},
		"checkpoints.every": "2s",
		"checkpoints.count": 100,
	}
	dir := filepath.Join(c.dir, c.cluster)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	outer := c.dir
	c.dir = dir
	err := c.startCluster(l)
	c.dir = outer
	if err != nil {
		return err
	}
	if err := c.write(1500); err != nil {
		return err
	}
	if err := c.backup(false); err != nil {
		return err
	}
	if c.round%2 == 1 {
		if err := c.undoTwice(); err != nil {
			return err
		}
	}
	c.recoveryPoints = nil
	if err := c.addRecoveryPoint(); err != nil {
		return err
	}
	for range 2 {
		c.startWriter()
		err := c.backup(true)
		c.stopWriter()
		if err != nil {
			return err
		}
		if err := c.addRecoveryPoint(); err != nil {
			return err
		}
	}
	if err := c.awaitArchived(); err != nil {
		return err
	}
	for _, n := range c.fleet.nodes {
		c.kill(n)
	}
	if err := c.fleet.close(); err != nil {
		return err
	}
	for _, n := range c.fleet.nodes {
		if err := os.RemoveAll(n.Dir); err != nil {
			return err
		}
	}
	return nil
}

// awaitArchived waits until the archive has the last recovery point.
func (c *restoreRun) awaitArchived() error {
	last := c.recoveryPoints[len(c.recoveryPoints)-1].at.LSN
	return c.until(90*time.Second, "the log is archived", func() error {
		s, err := c.active.Status(c.ctx)
		if err == nil && (s.Archive == nil || s.Archive.Archived.LSN < last) {
			err = fmt.Errorf("want LSN %d, have %+v", last, s.Archive)
		}
		return err
	})
}

// write writes until the active has acked n writes. Failed writes may also have executed.
func (c *restoreRun) write(n int) error {
	for n > 0 && c.ctx.Err() == nil {
		done, err := batch(c.ctx, c.rnd, c.active)
		n -= done
		c.row.Acked += done
		if err != nil {
			c.pause(10 * time.Millisecond)
		}
	}
	return c.ctx.Err()
}

// batch sends some writes and returns how many were acked.
func batch(ctx context.Context, rnd *rand.Rand, n *node) (acked int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	pipe := n.redis.Pipeline()
	value := make([]byte, 300)
	for i := range value {
		value[i] = byte('a' + rnd.IntN(26))
	}
	var answers []redis.Cmder
	for range 50 {
		key := fmt.Sprintf("key:%d", rnd.IntN(4000))
		switch rnd.IntN(10) {
		case 0:
			answers = append(answers, pipe.Del(ctx, key))
		case 1:
			answers = append(answers, pipe.Incr(ctx, fmt.Sprintf("count:%d", rnd.IntN(50))))
		default:
			answers = append(answers, pipe.Set(ctx, key, value, 0))
		}
	}
	_, err = pipe.Exec(ctx)
	for _, a := range answers {
		if a.Err() == nil {
			acked++
		}
	}
	return acked, err
}

// writer writes to the current active in the background.
type writer struct {
	target atomic.Pointer[node]
	acked  atomic.Int64
	cancel context.CancelFunc
	done   chan struct{}
}

// startWriter starts the background writer.
func (c *restoreRun) startWriter() {
	w := &writer{done: make(chan struct{})}
	w.target.Store(c.active)
	ctx, cancel := context.WithCancel(c.ctx)
	w.cancel = cancel
	rnd := rand.New(rand.NewPCG(c.rnd.Uint64(), 1))
	go func() {
		defer close(w.done)
		for ctx.Err() == nil {
			n, err := batch(ctx, rnd, w.target.Load())
			w.acked.Add(int64(n))
			wait := 2 * time.Millisecond
			if err != nil {
				wait = 20 * time.Millisecond
			}
			select {
			case <-ctx.Done():
			case <-time.After(wait):
			}
		}
	}()
	c.writer = w
}

// stopWriter stops the background writer.
func (c *restoreRun) stopWriter() {
	c.writer.cancel()
	<-c.writer.done
	c.row.Acked += int(c.writer.acked.Load())
}

// addRecoveryPoint records the current digest. No writer may be running. Any unanswered write is
// resolved before the verification record in the log.
func (c *restoreRun) addRecoveryPoint() error {
	var m recoveryPoint
	err := c.until(60*time.Second, "the active reports its digest", func() error {
		ctx, cancel := context.WithTimeout(c.ctx, 30*time.Second)
		defer cancel()
		v, err := admin.Verify.Call(ctx, c.active.Admin(), admin.VerifyRequest{}, nil)
		if err != nil {
			return err
		}
		for _, n := range v.Nodes {
			if n.Node == c.active.Name && n.Error == "" {
				m = recoveryPoint{at: n.Position, digest: n.Digest}
				return nil
			}
		}
		return fmt.Errorf("no digest of %s: %+v", c.active.Name, v)
	})
	c.pause(2 * time.Millisecond)
	m.time = time.Now()
	c.pause(2 * time.Millisecond)
	c.recoveryPoints = append(c.recoveryPoints, m)
	return err
}

// backup takes a backup on a random node. With faults, it kills that node or the object store
// during the backup and then retries.
func (c *restoreRun) backup(faults bool) error {
	n := c.fleet.nodes[c.fleet.order[c.rnd.IntN(len(c.fleet.order))]]
	victim, after := 0, c.randomDuration(400*time.Millisecond)
	if faults {
		victim = 1 + c.rnd.IntN(2)
	}
	made := make(chan error, 1)
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	go func() {
		_, err := admin.Backup.Call(ctx, n.Admin(), admin.BackupRequest{Note: "torture"}, nil)
		made <- err
	}()
	if victim > 0 {
		c.pause(after)
	}
	switch victim {
	case 1:
		c.kill(n)
		c.backupKills++
		if n == c.active {
			next := c.randomOther(n)
			if err := c.promote(next); err != nil {
				return err
			}
			c.writer.target.Store(next)
		}
		if err := c.up(n); err != nil {
			return err
		}
		if err := c.awaitCaughtUp(); err != nil {
			return err
		}
	case 2:
		if err := c.killStore(); err != nil {
			return err
		}
	}
	if err := <-made; err == nil {
		return nil
	}
	return c.until(60*time.Second, "a backup succeeds", func() error {
		_, err := admin.Backup.Call(ctx, n.Admin(), admin.BackupRequest{Note: "torture, again"}, nil)
		return err
	})
}

// killStore kills the object store and starts it again a little later.
func (c *restoreRun) killStore() error {
	if c.store.proc == nil {
		return nil // the archive is a directory
	}
	if c.store.proc.Kill() {
		c.row.Kills++
		c.storeKills++
	}
	c.pause(c.randomDuration(300 * time.Millisecond))
	return c.store.start()
}
