package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"repld/test/support/freeport"
)

// redisArgs returns the arguments for every Redis server: the same durability as repld, and no
// snapshots or AOF rewrites during a measurement.
func redisArgs(dir, name, socket string, more ...string) []string {
	return append([]string{"--unixsocket", socket, "--dir", filepath.Join(dir, name), "--appendonly", "yes", "--appendfsync", "always",
		"--save", "", "--auto-aof-rewrite-percentage", "0", "--bind", "127.0.0.1", "--daemonize", "no"}, more...)
}

func (r *deployment) redis(ctx context.Context, o options, dir, name string, more ...string) (string, error) {
	if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
		return "", err
	}
	socket := filepath.Join(dir, name+".sock")
	path := o.program(cmp.Or(o.redisProgram, "redis-server"))
	log := filepath.Join(o.dir, name+".log")
	if err := r.launch(program("redis "+name, log, path, redisArgs(dir, name, socket, more...)...)); err != nil {
		return "", err
	}
	return socket, poll(ctx, r, func(context.Context) bool { _, err := sendInline(socket, "PING"); return err == nil })
}

// newerRedis returns the systems, alone and with a replica, of a server below bin/others.
func newerRedis(id, name, path string) []system {
	alone := system{id: id, name: name, types: true, pipelines: true, needs: "others/" + path, hint: "make bench-newer installs it"}
	pair := alone
	alone.gets, pair.id, pair.name = true, id+"-1", name+" + WAIT 1"
	alone.start = func(ctx context.Context, o options, dir string) (*deployment, error) {
		o.redisProgram = alone.needs
		return startRedis(ctx, o, dir)
	}
	pair.start = func(ctx context.Context, o options, dir string) (*deployment, error) {
		o.redisProgram = pair.needs
		return startRedisPair(ctx, o, dir)
	}
	return []system{alone, pair}
}

func startRedis(ctx context.Context, o options, dir string) (run *deployment, err error) {
	run = &deployment{}
	run.socket, err = run.redis(ctx, o, dir, "m", "--port", "0")
	return run, err
}

func startRedisPair(ctx context.Context, o options, dir string) (*deployment, error) {
	run := &deployment{}
	port, err := freeport.Range(2)
	if err != nil {
		return run, err
	}
	run.socket, err = run.redis(ctx, o, dir, "m", "--port", fmt.Sprint(port), "--repl-diskless-sync-delay", "0")
	if err != nil {
		return run, err
	}
	if _, err = run.redis(ctx, o, dir, "r", "--port", fmt.Sprint(port+1), "--replicaof", fmt.Sprintf("127.0.0.1 %d", port)); err != nil {
		return run, err
	}
	run.wait = true
	run.waitReplicated = func(ctx context.Context) error {
		return poll(ctx, run, func(context.Context) bool { return replicaCaughtUp(run.socket) })
	}
	return run, poll(ctx, run, func(context.Context) bool {
		text, err := sendInline(run.socket, "INFO replication")
		return err == nil && strings.Contains(text, "state=online")
	})
}

// replicaCaughtUp reports whether redis' replica has acknowledged all that was written.
func replicaCaughtUp(socket string) bool {
	text, err := sendInline(socket, "INFO replication")
	if err != nil {
		return false
	}
	_, after, _ := strings.Cut(text, "master_repl_offset:")
	offset, _, _ := strings.Cut(after, "\r")
	return offset != "" && strings.Contains(text, ",offset="+offset+",")
}
