package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// slowDiskData is sent -keys times.
const slowDiskData = "MSET 100*key:<i>:<j>,<100B>; HSET large 100*f<i>:<j>,<100B>; " +
	"HSET hash:<i> 100*f<j>,<100B>; RPUSH list:<i> 100*<100B>; ZADD board:<i> 100*<1000>,member-<j>"

// coldRow is a row of bench -slow-disk. It reads only a small part of the data, so little of that
// is in the server's own caches.
type coldRow struct {
	name                      string
	request                   requestTemplate
	clients, pipelines, depth int // each client sends so many pipelines of depth requests
}

func (r coldRow) requests() int { return r.clients * r.pipelines * r.depth }

var coldRows = []coldRow{
	{"GET, 64 clients", "GET key:<key>:<100>", 64, 10, 1},
	{"HGETALL 100, 64 clients", "HGETALL hash:<key>", 64, 4, 1},
	{"HGETALL 100, 1 client", "HGETALL hash:<key>", 1, 100, 1},
	{"ZRANGE 100, 64 clients", "ZRANGE board:<key> 0 -1", 64, 4, 1},
	{"LRANGE 100, 64 clients", "LRANGE list:<key> 0 -1", 64, 4, 1},
	{"MGET 100, 1 client", "MGET 100*key:<key>:<100>", 1, 4, 1},
	{"HMGET 100, 1 client", "HMGET large 100*f<key>:<100>", 1, 4, 1},
	{"HGET, pipelines of 100", "HGET large f<key>:<100>", 1, 4, 100},
	{"HSET, 64 clients", "HSET large f<key>:<100> <100B>", 64, 10, 1},
}

// slowDiskRun runs bench -slow-disk.
func slowDiskRun(ctx context.Context, o options) (err error) {
	report := comparison{Machine: machineFacts(o), Unit: "requests/s", Systems: o.systems}
	disk := new(slowDevice)
	defer func() { err = errors.Join(err, disk.close()) }()
	if o.dir, err = disk.mount(o.dir); err != nil {
		return fmt.Errorf("-slow-disk needs root, FUSE and a loop device: %w", err)
	}
	servers, stop, err := startLoaded(ctx, o, slowDiskData, o.keys)
	defer stop()
	if err != nil {
		return err
	}
	disk.awaitIdle(ctx, 6*time.Second) // repld starts its compactions after 5 s
	disk.delay.Store(int64(o.slowDisk))
	for round := range o.rounds {
		for i, row := range coldRows {
			for _, s := range servers {
				eachTable(filepath.Join(o.dir, s.id), dropFromPageCache)
				before := disk.bytes.Load()
				rate, err := row.measure(s.socket, rand.New(rand.NewPCG(uint64(round), uint64(i))), o.keys)
				if err := errors.Join(err, ctx.Err()); err != nil {
					return errors.Join(fmt.Errorf("%s: %s: %w", s.id, row.name, err), s.exitErrors())
				}
				report.add(row.name, s.id, rate)
				moved := float64(disk.bytes.Load()-before) / 1024 // shows how cold the data was
				report.add(row.name+": KiB each", s.id, moved/float64(row.requests()))
			}
		}
	}
	report.print(os.Stdout)
	return writeJSON(o.json, report)
}

func dropFromPageCache(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }

// measure returns the requests per second. Connecting and building the requests do not count.
func (r coldRow) measure(address string, rng *rand.Rand, keys int) (float64, error) {
	clients := make([]func() error, r.clients)
	for i := range clients {
		conn, err := dialResp(address)
		if err != nil {
			return 0, err
		}
		defer conn.Close()
		if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			return 0, err
		}
		pipelines := make([]pipeline, r.pipelines)
		for j := range r.pipelines * r.depth {
			p := &pipelines[j/r.depth]
			p.respConn = conn
			p.addRequest(r.request.expand(rng, j, keys))
		}
		clients[i] = func() (err error) {
			for j := 0; j < len(pipelines) && err == nil; j++ {
				err = pipelines[j].flush()
			}
			return err
		}
	}
	var all sync.WaitGroup
	errs, began := make([]error, r.clients), time.Now()
	for i, run := range clients {
		all.Go(func() { errs[i] = run() })
	}
	all.Wait()
	return float64(r.requests()) / time.Since(began).Seconds(), errors.Join(errs...)
}
