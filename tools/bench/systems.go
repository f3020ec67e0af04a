package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// system is a system under test.
type system struct {
	id, name  string
	gets      bool   // also measure GET; set for one configuration of each server
	types     bool   // supports types other than strings
	pipelines bool   // supports pipelining
	needs     string // required program, if any
	hint      string // how to install it
	start     func(ctx context.Context, o options, dir string) (*deployment, error)
}

// Names of the systems, as in the tables.
const (
	nameRepld  = "repld"
	nameRepld1 = "repld + 1 standby"
	nameRepld2 = "repld + 2 standbys"
	nameRepldW = "repld + 1 standby + witness"
	nameOther  = "other build + 1 standby"
	nameRedis  = "redis"
	nameRedis1 = "redis + WAIT 1"

	nameEtcd     = "etcd, 3 members"
	namePostgres = "PostgreSQL, sync standby"

	valkey9Program = "valkey-server@9.1/bin/valkey-server" // below bin/others

	hintPeers = "make bench-servers builds it into bin"
)

func allSystems() []system {
	const hintRedis = "Debian: redis-server"
	const hintPostgres = "Debian: postgresql-15, installed with RUNLEVEL=1 so that it starts no server of its own"
	return slices.Concat([]system{
		{id: "repld", name: nameRepld, types: true, gets: true, pipelines: true, start: startRepld},
		{
			id: "redis", name: nameRedis, types: true, gets: true, pipelines: true,
			needs: "redis-server", hint: hintRedis, start: startRedis,
		},
		{id: "repld1", name: nameRepld1, types: true, pipelines: true, start: startRepldPair},
		{id: "other", name: nameOther, types: true, pipelines: true, start: startOther},
		{id: "repld2", name: nameRepld2, types: true, pipelines: true, start: startRepldThree},
		{id: "repldw", name: nameRepldW, types: true, pipelines: true, start: startRepldWitness},
		{
			id: "redis1", name: nameRedis1, types: true, pipelines: true,
			needs: "redis-server", hint: hintRedis, start: startRedisPair,
		},
		{id: "etcd", name: nameEtcd, gets: true, needs: "etcd", hint: hintPeers, start: startEtcd},
		{id: "postgres", name: namePostgres, gets: true, needs: "postgres", hint: hintPostgres, start: startPostgres},
	},
		initSystems(),
		distantSystems(),
		newerRedis("redis8", "Redis 8", "redis-server@8.8/bin/redis-server"),
		newerRedis("valkey9", "Valkey 9", valkey9Program))
}

// systems returns the requested systems that can run here, and the reasons why the others cannot.
func systems(o options) (out []system, left []string, err error) {
	all := allSystems()
	for _, id := range o.systems {
		id, build, _ := strings.Cut(id, "@")
		i := slices.IndexFunc(all, func(s system) bool { return s.id == id })
		if i < 0 {
			return nil, nil, fmt.Errorf("-systems: no %q", id)
		}
		if s := all[i].from(build); s.needs == "" || o.program(s.needs) != "" {
			out = append(out, s)
		} else {
			left = append(left, fmt.Sprintf("%s: %s is not installed (%s)", s.name, s.needs, s.hint))
		}
	}
	if len(out) == 0 {
		err = fmt.Errorf("nothing to measure: %s", strings.Join(left, "; "))
	}
	return out, left, err
}

// from returns the system with the repld in the directory build, unless that is "".
func (s system) from(build string) system {
	if build == "" {
		return s
	}
	start := s.start
	s.id, s.name = s.id+"-"+filepath.Base(build), s.name+", "+filepath.Base(build)
	s.start = func(ctx context.Context, o options, dir string) (_ *deployment, err error) {
		if o.bin, err = filepath.Abs(build); err != nil {
			return &deployment{}, err
		}
		return start(ctx, o, dir)
	}
	return s
}

// program returns the path of a program, or "" if it is not found. It searches -bin, the PATH, and
// Debian's PostgreSQL directories.
func (o options) program(name string) string {
	candidates, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name)
	for _, path := range append([]string{filepath.Join(o.bin, name), name}, candidates...) {
		if found, err := exec.LookPath(path); err == nil {
			return found
		}
	}
	return ""
}

// supports reports whether workload x applies to the system.
func (s system) supports(x row) bool {
	return (s.types || !x.typed()) && (s.gets || !x.get()) && (s.pipelines || x.Pipeline == 1)
}

// measure starts the system on an empty folder, writes all keys, measures, and stops it.
func measure(ctx context.Context, o options, s system, r *results) error {
	rows := slices.DeleteFunc(slices.Clone(o.rows), func(x row) bool { return !s.supports(x) })
	if len(rows) == 0 {
		return nil
	}
	run, stop, err := startAndWarm(ctx, o, s)
	if err != nil {
		return err
	}
	defer stop()
	for _, x := range rows {
		got, err := load(ctx, run, x, o)
		if err != nil {
			return errors.Join(fmt.Errorf("%v: %w", x, err), run.exitErrors())
		}
		r.add(s.name, x, got)
		fmt.Fprintf(os.Stderr, "  %v: %.0f/s  p50 %v p99 %v\n", x, got.PerSecond, got.P50, got.P99)
	}
	return r.recordMemory(s.name, run)
}

// startAndWarm starts a system in an empty directory, writes all keys and warms it up. The returned
// function stops it.
func startAndWarm(ctx context.Context, o options, s system) (_ *deployment, stop func(), err error) {
	dir, err := o.folder(s.id)
	if err != nil {
		return nil, nil, err
	}
	run, err := s.start(ctx, o, dir)
	end := func() {
		if run != nil {
			run.stop()
		}
		_ = os.RemoveAll(dir) // the removal of the parent directory reports any error
	}
	defer func() {
		if err != nil {
			end()
		}
	}()
	if err != nil {
		return nil, nil, err
	}
	if err := fill(ctx, run, o); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("write all keys: %w", err), run.exitErrors())
	}
	// Let the system flush its buffers before the measurement.
	warm := o
	warm.seconds = min(2, o.seconds)
	if _, err := load(ctx, run, row{requestSet, 16, 1, o.value}, warm); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("warm up: %w", err), run.exitErrors())
	}
	if s.gets && run.socket != "" && slices.ContainsFunc(o.rows, row.get) { // warm the read caches
		if err := touch(ctx, run, o, true); err != nil {
			return nil, nil, errors.Join(fmt.Errorf("read all keys: %w", err), run.exitErrors())
		}
	}
	return run, end, nil
}

// recordMemory records the peak memory of each process of a system.
func (r *results) recordMemory(system string, run *deployment) error {
	for _, p := range run.all {
		n, err := p.peak()
		if err != nil {
			return errors.Join(err, p.alive())
		}
		r.memory(system, p.name, n)
	}
	return nil
}
