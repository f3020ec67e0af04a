package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"repld/internal/operate/certs"
	"repld/test/support/freeport"
	"repld/test/support/proc/redisproc"
)

// redisArgs returns the arguments for every Redis server: the same durability as repld, and no
// snapshots or AOF rewrites during a measurement.
func redisArgs(dir, name, socket string, more ...string) []string {
	options := append([]string{"--auto-aof-rewrite-percentage", "0", "--bind", "127.0.0.1"}, more...)
	return redisproc.Server{Dir: filepath.Join(dir, name), Socket: socket, Durable: true, Options: options}.Args()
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

// newerRedis returns the systems of a server below bin/others: alone and with one or two
// replicas, each without and with TLS.
func newerRedis(id, name, path string) (all []system) {
	for _, v := range []struct {
		id, name string
		setup    redisSetup
	}{
		{"", "", redisSetup{}},
		{"-1", " + WAIT 1", redisSetup{replicas: 1}},
		{"-2", ", 2 replicas + WAIT 1", redisSetup{replicas: 2}},
		{"-tls", ", TLS", redisSetup{tls: true}},
		{"-tls-1", ", TLS + WAIT 1", redisSetup{replicas: 1, tls: true}},
		{"-tls-2", ", TLS, 2 replicas + WAIT 1", redisSetup{replicas: 2, tls: true}},
	} {
		all = append(all, system{
			id: id + v.id, name: name + v.name, types: true, pipelines: true, gets: v.setup.replicas != 1,
			needs: "others/" + path, hint: "make bench-newer installs it",
			start: func(ctx context.Context, o options, dir string) (*deployment, error) {
				o.redisProgram = "others/" + path
				return v.setup.start(ctx, o, dir)
			},
		})
	}
	return all
}

// redisSetup is a way to run Redis or Valkey.
type redisSetup struct {
	replicas int  // each write waits for one of them
	tls      bool // for the load and for replication
}

var (
	startRedis     = redisSetup{}.start
	startRedisPair = redisSetup{replicas: 1}.start
)

func (s redisSetup) start(ctx context.Context, o options, dir string) (*deployment, error) {
	run := &deployment{}
	port, err := freeport.Range(1 + s.replicas)
	if err != nil {
		return run, err
	}
	listen := func(port int) []string { return []string{"--port", fmt.Sprint(port)} }
	if s.tls {
		if listen, err = run.useTLS(dir, port); err != nil {
			return run, err
		}
	}
	run.socket, err = run.redis(ctx, o, dir, "m", append(listen(port), "--repl-diskless-sync-delay", "0")...)
	if err != nil || s.replicas == 0 {
		return run, err
	}
	for i := 1; i <= s.replicas; i++ {
		args := append(listen(port+i), "--replicaof", fmt.Sprint("127.0.0.1 ", port))
		if _, err = run.redis(ctx, o, dir, fmt.Sprint("r", i), args...); err != nil {
			return run, err
		}
	}
	run.wait = true
	run.waitReplicated = func(ctx context.Context) error {
		return poll(ctx, run, func(context.Context) bool { return replicaCaughtUp(run.socket) })
	}
	return run, poll(ctx, run, func(context.Context) bool {
		text, err := sendInline(run.socket, "INFO replication")
		return err == nil && strings.Count(text, "state=online") == s.replicas
	})
}

// useTLS creates a certificate in dir, and makes the load connect to port with it. It returns the
// arguments with which a server listens on a port.
func (r *deployment) useTLS(dir string, port int) (listen func(port int) []string, err error) {
	request := certs.Request{Dir: dir, Cluster: "bench", Node: "server"}
	if _, err := certs.InitCA(request); err != nil {
		return nil, err
	}
	if _, err := certs.Issue(request); err != nil {
		return nil, err
	}
	cert, key := filepath.Join(dir, "server.crt"), filepath.Join(dir, "server.key")
	own, err := tls.LoadX509KeyPair(cert, key)
	dialer := tls.Dialer{Config: &tls.Config{Certificates: []tls.Certificate{own}, InsecureSkipVerify: true}}
	r.connector = func(ctx context.Context) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", port))
	}
	return func(port int) []string {
		return []string{
			"--port", "0", "--tls-port", fmt.Sprint(port), "--tls-replication", "yes",
			"--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", filepath.Join(dir, certs.CACert),
		}
	}, err
}

// replicaCaughtUp reports whether redis' replicas have acknowledged all that was written.
func replicaCaughtUp(socket string) bool {
	text, err := sendInline(socket, "INFO replication")
	if err != nil {
		return false
	}
	_, after, _ := strings.Cut(text, "master_repl_offset:")
	offset, _, _ := strings.Cut(after, "\r")
	caughtUp := strings.Count(text, ",offset="+offset+",")
	return caughtUp > 0 && caughtUp == strings.Count(text, ",offset=")
}
