package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
)

// singleServer is one repld or Kvrocks on TCP. Both get the same cache, memtables and compression.
type singleServer struct {
	deployment
	id, dir  string
	port     int
	settings harness.Settings // further ones of repld, for its next start
}

// newSingleServer returns a server with a directory and a port. It does not start it.
func newSingleServer(o options, id string) (*singleServer, error) {
	bin, isRepld := map[string]string{"repld": o.bin, "other": o.other}[id]
	if !isRepld && (id != "kvrocks" || o.program(id) == "") {
		return nil, errors.New("-systems may name repld, other and kvrocks; make bench-large and bench-aging install Kvrocks")
	}
	dir, err := o.folder(id)
	if err != nil {
		return nil, err
	}
	port, err := freeport.Range(1)
	if err != nil {
		return nil, err
	}
	s := &singleServer{id: id, dir: dir, port: port, deployment: deployment{socket: fmt.Sprint("127.0.0.1:", port)}}
	if !isRepld {
		return s, nil
	}
	if err := s.declare(bin, dir, harness.Loopback, dataNodes(1)); err != nil {
		return nil, err
	}
	n := s.cluster.Nodes[0]
	n.Dir, n.ConfigFile, n.Log, n.TCP = dir, dir+".yml", dir+".log", s.socket
	return s, nil
}

// restart ends the server with signal if it runs, starts it, and waits until it accepts a write.
// repld ignores synced: it always syncs.
func (s *singleServer) restart(ctx context.Context, o options, signal syscall.Signal, synced bool) (err error) {
	for _, p := range s.all {
		p.stopSignal = signal
		p.stop()
	}
	s.all, s.nodes = nil, nil
	if s.cluster != nil {
		memory := harness.Settings{"state.cache": fmt.Sprint(o.cacheMiB, "MiB"), "state.memtable": "16MiB"}
		_, err = s.addRepld(s.cluster.Nodes[0], memory, s.settings)
	} else {
		err = s.launch(program(s.id, s.dir+".log", o.program(s.id),
			"--bind", "127.0.0.1", "--port", fmt.Sprint(s.port), "--dir", s.dir,
			"--rocksdb.block_cache_size", fmt.Sprint(o.cacheMiB), "--rocksdb.write_buffer_size", "16",
			"--rocksdb.compression", "snappy",
			"--rocksdb.write_options.sync", map[bool]string{true: "yes", false: "no"}[synced]))
	}
	if err != nil {
		return err
	}
	return poll(ctx, &s.deployment, writable(s.socket))
}

func (r *largeReport) compare(ctx context.Context, o options) error {
	return r.eachServer(ctx, o, r.measureServer)
}

func (r *largeReport) sustain(ctx context.Context, o options) error {
	return r.eachServer(ctx, o, r.measureSustained)
}

// eachServer measures one node of each system, one after the other.
func (r *largeReport) eachServer(
	ctx context.Context, o options, measure func(context.Context, options, *singleServer) error,
) error {
	for _, id := range o.systems {
		s, err := newSingleServer(o, id)
		if err != nil {
			return err
		}
		r.Systems = append(r.Systems, id)
		err = measure(ctx, o, s)
		if s.stop(); err != nil {
			return fmt.Errorf("%s: %w", id, err)
		}
	}
	return nil
}

func (r *largeReport) measureServer(ctx context.Context, o options, s *singleServer) error {
	// Kvrocks would sync each command of a pipeline separately, and take hours to load.
	if err := s.restart(ctx, o, unix.SIGTERM, false); err != nil {
		return err
	}
	loaded, err := r.measureLoad(ctx, o, &s.deployment)
	if err != nil {
		return err
	}
	if loaded < o.keys {
		return fmt.Errorf("only %d keys were loaded in time: raise -load-time or lower -keys", loaded)
	}
	if err := s.restart(ctx, o, unix.SIGTERM, true); err != nil {
		return err
	}
	r.add("tables, MiB", tablesMiB(s.dir))
	if err := r.measureWarm(ctx, o, &s.deployment, s.dir); err != nil {
		return err
	}
	if err := r.measureCold(ctx, o, s); err != nil {
		return err
	}
	if err := r.addPeakMemory(&s.deployment); err != nil {
		return err
	}
	return r.timed("first write after kill -9", func() error { return s.restart(ctx, o, unix.SIGKILL, true) })
}

// measureCold measures reads while the tables are dropped from the page cache again and again, and
// their effect on a client that reads a cached key.
func (r *largeReport) measureCold(ctx context.Context, o options, s *singleServer) error {
	alone, err := cachedLatency(ctx, s.socket, o.seconds/4)
	if err != nil {
		return err
	}
	eachTable(s.dir, dropFromPageCache)
	dropping, stop := context.WithCancel(ctx)
	var others sync.WaitGroup
	others.Go(func() {
		for ; dropping.Err() == nil; time.Sleep(100 * time.Millisecond) {
			eachTable(s.dir, dropFromPageCache)
		}
	})
	var beside time.Duration
	var besideErr error
	others.Go(func() { beside, besideErr = cachedLatency(ctx, s.socket, o.seconds) })
	err = r.measureRate(ctx, o, &s.deployment, largeWorkload{name: "GET, cold"})
	stop()
	others.Wait()
	r.add("cached GET alone, p50 ms", 1000*alone.Seconds())
	r.add("cached GET beside cold reads, p50 ms", 1000*beside.Seconds())
	return errors.Join(err, besideErr)
}

// eachTable calls fn for the tables below dir, except those of checkpoints and those that a
// compaction deletes meanwhile.
func eachTable(dir string, fn func(*os.File)) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Ext(path) != ".sst" || strings.Contains(path[len(dir):], "/ring/") {
			return nil
		}
		if f, err := os.Open(path); err == nil {
			fn(f)
			_ = f.Close()
		}
		return nil
	})
}

func tablesMiB(dir string) (size float64) {
	eachTable(dir, func(f *os.File) {
		if info, err := f.Stat(); err == nil {
			size += float64(info.Size()) / (1 << 20)
		}
	})
	return size
}
