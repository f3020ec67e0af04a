package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/datadir"
	"repld/internal/base/sleep"
	"repld/test/support/cluster/harness"
)

// write writes the first keys, which are spread over all tables.
func (b *recoveryBench) write(ctx context.Context, keys int) error {
	_, err := loadKeys(ctx, b.o, &b.deployment, 0, keys, time.Now().Add(recoveryTimeout))
	return err
}

func (b *recoveryBench) loadData(ctx context.Context) error {
	fmt.Fprintf(os.Stderr, "loading %d keys\n", b.o.keys)
	return b.write(ctx, b.o.keys)
}

func (b *recoveryBench) copyTables(ctx context.Context) error {
	to, err := b.o.folder("copy")
	if err != nil {
		return err
	}
	b.settle(ctx)
	err = b.timed("Plain, synced copy of one node's tables", func() (err error) {
		eachTable(filepath.Join(b.active.Dir, "groups", "default", datadir.State), func(f *os.File) {
			err = errors.Join(err, toFile(filepath.Join(to, filepath.Base(f.Name())), func(w io.Writer) error {
				// The wrappers keep the file system from sharing blocks instead of copying them.
				_, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{f}, make([]byte, 256<<10))
				return err
			}))
		})
		syscall.Sync()
		return err
	})
	b.tablesGB = tablesMiB(to) * (1 << 20) / 1e9
	return errors.Join(err, os.RemoveAll(to))
}

func (b *recoveryBench) backUp(ctx context.Context) error {
	b.settle(ctx)
	if err := b.timeCommand(ctx, "Backup", "backup", "create"); err != nil {
		return err
	}
	if err := b.write(ctx, b.o.keys/100); err != nil {
		return err
	}
	b.settle(ctx)
	return b.timeCommand(ctx, "Second backup, after 1 % was overwritten", "backup", "create")
}

// erase kills nodes and deletes their data.
func (b *recoveryBench) erase(nodes ...*harness.Node) (err error) {
	defer b.trackProcesses()
	for _, n := range nodes {
		err = errors.Join(err, n.Kill())
	}
	for _, n := range nodes {
		err = errors.Join(err, os.RemoveAll(n.Dir))
	}
	return err
}

func (b *recoveryBench) startNodes(ctx context.Context, nodes ...*harness.Node) (err error) {
	defer b.trackProcesses()
	for _, n := range nodes {
		err = errors.Join(err, n.Start(ctx))
	}
	return err
}

func (b *recoveryBench) seed(ctx context.Context) error {
	if err := b.erase(b.standby); err != nil {
		return err
	}
	b.settle(ctx)
	return b.timed("Seeding an empty standby", func() error {
		if err := b.startNodes(ctx, b.standby); err != nil {
			return err
		}
		return b.awaitHealthy(ctx)
	})
}

func (b *recoveryBench) verify(ctx context.Context) error {
	b.settle(ctx)
	return b.timeCommand(ctx, "`verify`", "verify")
}

func (b *recoveryBench) export(ctx context.Context) error {
	dir, err := b.o.folder("redis")
	if err != nil {
		return err
	}
	b.settle(ctx)
	return b.timeCommand(ctx, "`export`", "export", filepath.Join(dir, "dump.rdb"))
}

func (b *recoveryBench) undoFlush(ctx context.Context) error {
	for _, n := range b.members() {
		if err := b.replctl(ctx, n, "checkpoints", "--create"); err != nil {
			return err
		}
	}
	b.settle(ctx)
	before := time.Now().UTC().Format(time.RFC3339Nano)
	if err := sleep.For(ctx, time.Second); err != nil { // the log's clock is not exactly ours
		return err
	}
	client := b.client(b.active)
	if err := errors.Join(client.FlushAll(ctx).Err(), client.Close()); err != nil {
		return err
	}
	return b.restore(ctx, "Undoing a `FLUSHALL`", "Its pause for clients", "--to-time", before, "--force")
}

// restoreKeys copies all keys back after a flush, unless the release cannot.
func (b *recoveryBench) restoreKeys(ctx context.Context) error {
	help, err := b.cluster.Replctl(ctx, "restore", "--help")
	if err != nil || !strings.Contains(help, "--keys") {
		return err
	}
	if err := b.replctl(ctx, b.active, "checkpoints", "--create"); err != nil {
		return err
	}
	b.settle(ctx)
	client := b.client(b.active)
	if err := errors.Join(client.FlushAll(ctx).Err(), client.Close()); err != nil {
		return err
	}
	args := []string{"restore", "--keys", "*", "--before", "CLEAR", "--since", "1m"}
	if err := b.timeCommand(ctx, "Copying all keys back", args...); err != nil {
		return err
	}
	return b.checkKeys(ctx, b.client(b.active))
}

func (b *recoveryBench) recoverSite(ctx context.Context) error {
	b.settle(ctx) // the backup that follows a restore
	if err := b.awaitArchived(ctx); err != nil {
		return err
	}
	if err := b.erase(b.cluster.Nodes...); err != nil {
		return err
	}
	if err := b.startNodes(ctx, b.cluster.Nodes...); err != nil {
		return err
	}
	if err := b.await(ctx, func() error { return harness.CheckConnected(ctx, b.members()...) }); err != nil {
		return err
	}
	b.settle(ctx)
	return b.restore(ctx, "Lost site, until the command ends", "Lost site, until the first write", "--latest")
}

func (b *recoveryBench) awaitArchived(ctx context.Context) error {
	target, err := b.active.Status(ctx)
	if err != nil {
		return err
	}
	return b.await(ctx, func() error {
		for _, n := range b.members() {
			s, err := n.Status(ctx)
			if err == nil && s.Archive != nil && s.Archive.Archived.LSN >= target.Committed {
				return nil
			}
		}
		return fmt.Errorf("the log is not archived up to LSN %d", target.Committed)
	})
}

// restore records the time of a restore in place, and the longest time without a write.
func (b *recoveryBench) restore(ctx context.Context, name, pauseName string, flags ...string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	restored := make(chan struct{})
	var pause time.Duration
	var writer sync.WaitGroup
	writer.Go(func() { pause = b.longestPause(ctx, restored) })
	err := b.timeCommand(ctx, name, append([]string{"restore", "--in-place"}, flags...)...)
	if err == nil {
		err = b.awaitHealthy(ctx)
	}
	if err != nil {
		return err
	}
	close(restored)
	writer.Wait()
	b.record(pauseName, pause)
	return b.checkKeys(ctx, b.client(b.active))
}

// longestPause writes to the data nodes until a write succeeds after last was closed.
func (b *recoveryBench) longestPause(ctx context.Context, last <-chan struct{}) (longest time.Duration) {
	written := time.Now()
	for node := 0; sleep.For(ctx, 50*time.Millisecond) == nil; {
		if err := b.writeProbe(ctx, b.members()[node]); err != nil {
			if strings.Contains(err.Error(), "MISCONF") { // a salvage is not part of the pause
				_ = b.members()[node].GiveUpSalvages(ctx)
			}
			node = (node + 1) % b.dataNodes
			continue
		}
		longest = max(longest, time.Since(written))
		written = time.Now()
		select {
		case <-last:
			return longest
		default:
		}
	}
	return longest
}

// writeProbe uses a new connection, because one accepts no writes after a refusal.
func (b *recoveryBench) writeProbe(ctx context.Context, n *harness.Node) error {
	conn, err := n.OverSocket(b.operator).Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "AUTH %s\r\nSET probe 1\r\n", b.operator.Password); err != nil {
		return err
	}
	replies := newRespConn(conn)
	return errors.Join(replies.simple("+OK"), replies.simple("+OK"))
}

// checkKeys returns an error if a server has fewer keys than were loaded. It closes the client.
func (b *recoveryBench) checkKeys(ctx context.Context, client *redis.Client) error {
	keys, err := client.DBSize(ctx).Result()
	if err == nil && keys < int64(b.o.keys) {
		err = fmt.Errorf("the server has %d of %d keys", keys, b.o.keys)
	}
	return errors.Join(err, client.Close())
}

// importDump replaces the cluster with one server that starts from the export.
func (b *recoveryBench) importDump(ctx context.Context) error {
	if err := b.erase(b.cluster.Nodes...); err != nil {
		return err
	}
	dir := filepath.Join(b.o.dir, "redis")
	socket := filepath.Join(b.cluster.SocketDir, "redis.sock")
	server := program("repld redis-server", dir+".log", filepath.Join(b.o.bin, "repld"),
		"redis-server", "--dir", dir, "--port", "0", "--unixsocket", socket, "--save", "")
	server.stopSignal = syscall.SIGKILL
	b.settle(ctx)
	err := b.timed("First start of `repld redis-server` on the dump", func() error {
		if err := b.launch(server); err != nil {
			return err
		}
		return poll(ctx, &b.deployment, writable(socket))
	})
	if err != nil {
		return err
	}
	return b.checkKeys(ctx, redis.NewClient(&redis.Options{Network: "unix", Addr: socket}))
}
