package main

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	tidwall "github.com/tidwall/wal"
	etcdwal "go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"repld/internal/base/aiofs"
	"repld/wal"
)

func openRepld(dir string) (func([]byte) error, func() error, error) {
	log, _, err := wal.Open(wal.Options{FS: aiofs.New(vfs.Default), Dir: dir, Identity: wal.Identity{Cluster: "bench", Group: "default", Incarnation: [16]byte{1}}})
	if err != nil {
		return nil, nil, err
	}
	var mu sync.Mutex
	cond := sync.NewCond(&mu)
	var durable wal.LSN
	raise := func(n wal.LSN) {
		mu.Lock()
		durable = n
		mu.Unlock()
		cond.Broadcast()
	}
	w, err := log.NewWriter(wal.WriterOptions{Epoch: 1, OnDurable: func(p wal.Position) { raise(p.LSN) }, OnError: func(error) { raise(^wal.LSN(0)) }})
	if err != nil {
		return nil, nil, err
	}
	write := func(payload []byte) error {
		lsn, err := w.Append(wal.KindEffects, payload)
		if err != nil {
			return err
		}
		mu.Lock()
		for durable < lsn {
			cond.Wait()
		}
		mu.Unlock()
		return log.Failed()
	}
	return write, func() error { w.Close(); return log.Close() }, nil
}

// batcher lets many callers share a single writer.
type batcher struct {
	mu     sync.Mutex
	more   *sync.Cond
	batch  *batch
	closed bool
}

type batch struct {
	payloads [][]byte
	done     chan struct{}
	err      error
}

// withGroupCommit calls write from one goroutine, with all payloads that arrived during the
// previous call.
func withGroupCommit(write func([][]byte) error, end func() error) (func([]byte) error, func() error, error) {
	g := &batcher{batch: &batch{done: make(chan struct{})}}
	g.more = sync.NewCond(&g.mu)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			g.mu.Lock()
			for len(g.batch.payloads) == 0 && !g.closed {
				g.more.Wait()
			}
			b, over := g.batch, g.closed
			g.batch = &batch{done: make(chan struct{})}
			g.mu.Unlock()
			if len(b.payloads) == 0 && over {
				return
			}
			b.err = write(b.payloads)
			close(b.done)
		}
	})
	one := func(payload []byte) error {
		g.mu.Lock()
		b := g.batch
		b.payloads = append(b.payloads, payload)
		if len(b.payloads) == 1 {
			g.more.Signal()
		}
		g.mu.Unlock()
		<-b.done
		return b.err
	}
	return one, func() error {
		g.mu.Lock()
		g.closed = true
		g.mu.Unlock()
		g.more.Signal()
		wg.Wait()
		return end()
	}, nil
}

func openRaftWAL(dir string) (func([]byte) error, func() error, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, nil, err
	}
	w, err := raftwal.Open(dir)
	if err != nil {
		return nil, nil, err
	}
	index := uint64(0)
	return withGroupCommit(func(all [][]byte) error {
		logs := make([]*raft.Log, len(all))
		for i, p := range all {
			index++
			logs[i] = &raft.Log{Index: index, Term: 1, Data: p}
		}
		return w.StoreLogs(logs)
	}, w.Close)
}

func openTidwall(dir string) (func([]byte) error, func() error, error) {
	w, err := tidwall.Open(dir, nil)
	if err != nil {
		return nil, nil, err
	}
	index := uint64(0)
	b := new(tidwall.Batch)
	return withGroupCommit(func(all [][]byte) error {
		b.Clear()
		for _, p := range all {
			index++
			b.Write(index, p)
		}
		return w.WriteBatch(b)
	}, w.Close)
}

func openEtcd(dir string) (func([]byte) error, func() error, error) {
	w, err := etcdwal.Create(zap.NewNop(), dir, nil)
	if err != nil {
		return nil, nil, err
	}
	index := uint64(0)
	return withGroupCommit(func(all [][]byte) error {
		entries := make([]*raftpb.Entry, len(all))
		for i, p := range all {
			index++
			entries[i] = &raftpb.Entry{Index: new(index), Term: new(uint64(1)), Data: p}
		}
		return w.Save(&raftpb.HardState{Term: new(uint64(1)), Commit: new(index)}, entries)
	}, w.Close)
}

func openPebble(dir string) (func([]byte) error, func() error, error) {
	db, err := pebble.Open(dir, &pebble.Options{Logger: nopLogger{}})
	if err != nil {
		return nil, nil, err
	}
	var n atomic.Uint64
	return func(payload []byte) error {
		return db.Set(binary.BigEndian.AppendUint64(nil, n.Add(1)), payload, pebble.Sync)
	}, db.Close, nil
}

// openDisk measures the disk's limit for a single caller. Each append overwrites one prewritten 4
// KiB block with direct I/O and syncs it.
func openDisk(dir string) (func([]byte) error, func() error, error) {
	const block, size = 4096, 64 << 20
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, "disk"), os.O_RDWR|os.O_CREATE|unix.O_DIRECT, 0o600)
	if err != nil {
		return nil, nil, err
	}
	// page-aligned, as O_DIRECT requires.
	b, err := unix.Mmap(-1, 0, 1<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	for at := int64(0); at < size && err == nil; at += int64(len(b)) {
		_, err = f.WriteAt(b, at)
	}
	if err = errors.Join(err, f.Sync()); err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	at := int64(0)
	write := func(payload []byte) error {
		at = (at + int64(len(payload))) % size
		_, err := unix.Pwritev2(int(f.Fd()), [][]byte{b[:block]}, at&^(block-1), unix.RWF_DSYNC)
		return err
	}
	return write, func() error { return errors.Join(unix.Munmap(b), f.Close()) }, nil
}

// nopLogger discards Pebble's log messages.
type nopLogger struct{}

func (nopLogger) Infof(string, ...any)  {}
func (nopLogger) Errorf(string, ...any) {}
func (nopLogger) Fatalf(format string, args ...any) {
	panic(format)
}
