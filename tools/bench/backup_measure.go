package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/redis/go-redis/v9"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/wal"
)

const (
	backupValueBytes = 1000
	backupBatchKeys  = 250
)

// backupBench is a single node with an archive in a directory.
type backupBench struct {
	bin, dir string
	mib      int
	sampled  int
	seed     uint64
	rnd      *rand.Rand

	servers deployment
	node    *repldNode
}

func (b *backupBench) keys() int { return b.mib << 20 / backupValueBytes }

func (b *backupBench) logf(format string, args ...any) { fmt.Printf(format+"\n", args...) }

func (b *backupBench) run(ctx context.Context) (r backupResult, err error) {
	b.rnd = rand.New(rand.NewPCG(b.seed, 1))
	defer b.servers.stop()
	if err := b.start(ctx); err != nil {
		return r, err
	}
	if _, err := admin.Backup.Call(ctx, b.node.Admin(), admin.BackupRequest{Note: "empty"}, nil); err != nil {
		return r, err
	}
	b.logf("loading %d keys of %d bytes", b.keys(), backupValueBytes)
	if err := b.write(ctx, b.keys(), func(i int) int { return i }); err != nil {
		return r, err
	}
	st, err := b.waitForCompactions(ctx)
	if err != nil {
		return r, err
	}
	loaded := st.Applied.LSN
	full, above, err := b.backup(ctx)
	if err != nil {
		return r, err
	}
	r.full, r.backup = full.Sent, above
	b.logf("full backup: %d files, %d bytes", full.Files, full.Sent)
	if err := b.write(ctx, b.keys()/100, func(int) int { return b.rnd.IntN(b.keys()) }); err != nil {
		return r, err
	}
	if st, err = b.waitForCompactions(ctx); err != nil {
		return r, err
	}
	next, above, err := b.backup(ctx)
	if err != nil {
		return r, err
	}
	r.increment, r.backup = next.Sent, max(r.backup, above)
	b.logf("after 1 %% of the keys were written again: %d bytes sent", next.Sent)
	if r.compare, err = b.measureVerify(ctx); err != nil {
		return r, err
	}
	if err := b.waitArchived(ctx, st.Committed); err != nil {
		return r, err
	}
	if err := b.node.Stop(); err != nil {
		return r, err
	}
	if r.check, _, err = b.ctl(ctx, "backup", "check", "--from", b.url(), "--of", "bench"); err != nil {
		return r, err
	}
	if r.flips, r.found, err = b.flips(ctx); err != nil {
		return r, err
	}
	if r.verifyPeak, _, err = b.ctl(ctx, "verify", b.node.Dir); err != nil {
		return r, err
	}
	// Just before the full backup, so that the restore starts from the empty one.
	return r, b.measureReplay(ctx, &r, loaded-1)
}

// measureReplay restores the data from the archived log alone, and then replays the same log from
// the node's disk.
func (b *backupBench) measureReplay(ctx context.Context, r *backupResult, loaded wal.LSN) error {
	peak, out, err := b.ctl(ctx, "restore", filepath.Join(b.dir, "restored"), "--from", b.url(), "--of", "bench",
		"--as", "bench-2", "--node", "a", "--to-lsn", strconv.FormatUint(uint64(loaded), 10), "-o", "json")
	if err != nil {
		return err
	}
	var said struct {
		Rate     float64 `json:"rate"`
		Replayed uint64  `json:"replayed"`
		Seconds  float64 `json:"seconds"`
	}
	if err := json.Unmarshal(out, &said); err != nil {
		return err
	}
	r.restore, r.replay, r.whole = peak, said.Rate, float64(said.Replayed)/said.Seconds
	b.logf("restore: %d records replayed in %.1f s", said.Replayed, said.Seconds)
	r.raw, err = b.localReplayRate(loaded)
	return err
}

// localReplayRate measures replaying the local log into an empty state, as a node does on startup
// and promotion.
func (b *backupBench) localReplayRate(to wal.LSN) (float64, error) {
	dir := filepath.Join(b.node.Dir, "groups", "default", "wal")
	rep, err := wal.Verify(vfs.Default, dir, wal.VerifyOptions{})
	if err != nil {
		return 0, err
	}
	log, _, err := wal.Open(wal.Options{Dir: dir, Identity: rep.Identity})
	if err != nil {
		return 0, err
	}
	defer log.Close()
	state, err := kv.Open(kv.Options{
		Dir: filepath.Join(b.dir, "raw"), StallLimit: 2 * time.Minute, OnFatal: func(err error) { panic(err) },
	})
	if err != nil {
		return 0, err
	}
	defer state.Close()
	rd, err := log.NewReader(0)
	if err != nil {
		return 0, err
	}
	defer rd.Close()
	began := time.Now()
	var frames []*wal.Frame
	size := 0
	for state.Applied().LSN < to {
		f, err := rd.TryNext()
		if err != nil {
			return 0, err
		}
		if f != nil && f.First <= to {
			frames, size = append(frames, f), size+int(f.Raw)
		}
		if f == nil || f.Last() >= to || size >= 4<<20 || len(frames) >= 1024 {
			if err := state.Apply(frames); err != nil {
				return 0, err
			}
			frames, size = frames[:0], 0
		}
		if f == nil {
			break
		}
	}
	return float64(state.Applied().LSN) / time.Since(began).Seconds(), nil
}

func (b *backupBench) url() string { return "file://" + filepath.Join(b.dir, "archive") }

func (b *backupBench) start(ctx context.Context) error {
	b.servers.timeout = 2 * time.Minute
	err := b.servers.launchRepld(options{bin: b.bin, dir: b.dir}, b.dir, dataNodes(1), nil, harness.Settings{
		"wal.retain":        "1TiB",
		"archive.url":       b.url(),
		"archive.interval":  "1s",
		"checkpoints.every": "0s",
		"scrub.every":       "1000h",
	})
	if err != nil {
		return err
	}
	b.node = b.servers.nodes[0]
	return poll(ctx, &b.servers, writable(b.node.Socket))
}

// write writes n keys with incompressible values.
func (b *backupBench) write(ctx context.Context, n int, key func(i int) int) error {
	client := redis.NewClient(&redis.Options{
		Network: "unix", Addr: b.node.Socket, PoolSize: 1, DisableIdentity: true,
		ReadTimeout: time.Minute, WriteTimeout: time.Minute,
	})
	defer client.Close()
	value := make([]byte, backupValueBytes)
	for i := 0; i < n; {
		p := client.Pipeline()
		for end := min(n, i+backupBatchKeys); i < end; i++ {
			for j := 0; j+8 <= len(value); j += 8 {
				u := b.rnd.Uint64()
				for k := range 8 {
					value[j+k] = byte(u >> (8 * k))
				}
			}
			p.Set(ctx, fmt.Sprintf("key:%09d", key(i)), string(value), 0)
		}
		if _, err := p.Exec(ctx); err != nil {
			return err
		}
	}
	return nil
}

// waitForCompactions waits until the size of the state stops changing.
func (b *backupBench) waitForCompactions(ctx context.Context) (st admin.NodeStatus, err error) {
	const rest = 8 // polls, 500 ms apart; the node measures its size every 5 s
	same := 0
	var size int64
	t := time.NewTicker(500 * time.Millisecond)
	defer t.Stop()
	for same < rest {
		select {
		case <-t.C:
		case <-ctx.Done():
			return st, ctx.Err()
		}
		if st, err = b.node.Status(ctx); err != nil {
			return st, err
		}
		if same++; st.StateBytes != size {
			same, size = 0, st.StateBytes
		}
	}
	return st, nil
}

func (b *backupBench) waitArchived(ctx context.Context, to wal.LSN) error {
	err := b.node.wait(ctx, &b.servers, func(s admin.NodeStatus) bool {
		return s.Archive != nil && s.Archive.Archived.LSN >= to
	})
	if err != nil {
		return fmt.Errorf("the log is not archived up to LSN %d: %w", to, err)
	}
	return nil
}

// backup makes a backup and measures the node's memory.
func (b *backupBench) backup(ctx context.Context) (r admin.BackupResult, above int64, err error) {
	above, err = b.memoryGrowth(func() error {
		r, err = admin.Backup.Call(ctx, b.node.Admin(), admin.BackupRequest{}, nil)
		return err
	})
	return r, above, err
}

// memoryGrowth returns how far the node's memory peaks above its initial level while do runs.
func (b *backupBench) memoryGrowth(do func() error) (int64, error) {
	before := b.node.server.rss()
	if err := b.node.server.resetPeak(); err != nil {
		return 0, fmt.Errorf("begin to measure the peak: %w", err)
	}
	if err := do(); err != nil {
		return 0, err
	}
	peak, err := b.node.server.peak()
	return peak - before, err
}

// measureVerify measures the memory that the running node needs to digest its state, as for replctl
// verify. Only the second pass is measured, because the first fills the node's regular cache
// (state.cache).
func (b *backupBench) measureVerify(ctx context.Context) (int64, error) {
	pass := func() error {
		v, err := admin.Verify.Call(ctx, b.node.Admin(), admin.VerifyRequest{WaitSeconds: time.Hour.Seconds()}, nil)
		if err == nil && !v.OK {
			err = fmt.Errorf("verify: %v", v.Notes)
		}
		if err == nil {
			b.logf("verify of the running node: %d rows of %d bytes", v.Nodes[0].Rows, v.Nodes[0].Bytes)
		}
		return err
	}
	if err := pass(); err != nil {
		return 0, err
	}
	return b.memoryGrowth(pass)
}

// ctl runs replctl and returns its peak memory and its output.
func (b *backupBench) ctl(ctx context.Context, args ...string) (peak int64, out []byte, err error) {
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, filepath.Join(b.bin, "replctl"), args...)
	cmd.Stderr = &said
	out, err = cmd.Output()
	if err != nil {
		return 0, out, fmt.Errorf("replctl %s: %w: %s%s", args[0], err, said.String(), out)
	}
	return cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10, out, nil
}
