//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// TestGoldenCluster starts this version on the directories and configuration files of a cluster of
// c37610b, and restores its archive. That cluster was never finalized. Every copy must answer as
// that version did, and take writes.
func TestGoldenCluster(t *testing.T) {
	g := unpackGolden(t, "../golden/c37610b/")
	sockets := map[string]string{"default": "client.sock", "orders": "orders.sock"}
	for group := range sockets {
		dir := "restored-" + group
		g.replctl("restore " + dir + " --config a.yml --as copy --latest --group " + group)
		config := fmt.Sprintf("{cluster: copy, node: a, data: %[1]s-home, groups: [{name: %[2]s, data: %[1]s}]}", dir, group)
		if group == "default" {
			config = "{cluster: copy, node: a, data: " + dir + "}"
		}
		g.writeConfig(dir, config)
		g.start(dir)
	}
	g.checkReplies("default", "restored-default/client.sock")
	g.checkReplies("orders", "restored-orders-home/orders.sock")
	g.checkWrites("default", "restored-default", "restored-default/client.sock")
	g.checkWrites("orders", "restored-orders", "restored-orders-home/orders.sock")

	for _, node := range []string{"a", "b", "c", "w"} {
		g.start(node)
	}
	for group, socket := range sockets {
		g.checkReplies(group, "c/"+socket) // only the stored membership names c
		g.checkWrites(group, "c", "c/"+socket)
		g.replctl("--config c.yml backup create --group " + group)
		g.replctl("--config c.yml status --group " + group)
	}
}

// TestGoldenKilled starts this version on a cluster that was killed and never finalized, and whose
// lagged standby has not applied its records of state version 2.
func TestGoldenKilled(t *testing.T) {
	t.Parallel()
	for _, active := range []string{"a", "b"} {
		t.Run(active, func(t *testing.T) {
			g := unpackGolden(t, "../golden/killed/")
			if active == "a" {
				g.replctl("restore copy --config a.yml --as copy --latest")
				g.writeConfig("copy", "{cluster: copy, node: a, data: copy, disk: {reserve: 0}}")
				g.start("copy")
				g.checkReplies("default", "copy/client.sock")
				g.checkWrites("default", "copy", "copy/client.sock")
				// As a standby, b must apply its records before verify can compare it.
				config, err := os.ReadFile(filepath.Join(g.dir, "b.yml"))
				cluster.Must(t, err)
				g.writeConfig("b", strings.Replace(string(config), "876000h", "1s", 1))
			}
			g.start("a")
			g.start("b")
			g.replctl("--config a.yml promote " + active)
			g.checkReplies("default", active+"/client.sock")
			g.checkWrites("default", active, active+"/client.sock")
		})
	}
}

// TestGoldenStates opens a node with every kind of row of a state version, and restores its
// archive.
func TestGoldenStates(t *testing.T) {
	for _, version := range []string{"state3", "state4", "state5", "state6", "json", "users", "overrides"} {
		g := unpackGolden(t, "../golden/"+version+"/")
		g.replctl("verify a")
		g.replctl("restore copy --config a.yml --as copy --latest")
		if version == "users" { // the copy is to accept them
			config := read(t, filepath.Join(g.dir, "copy.yml"))
			g.writeConfig("copy", strings.Replace(config, "client: {", "client: {remove_copied_users: false, ", 1))
		}
		if version == "state6" { // only a standby has its replies saved
			g.start("b")
			g.start("w")
		}
		for _, name := range []string{"a", "copy"} {
			g.start(name)
			g.checkReplies("default", name+"/client.sock")
			g.checkWrites("default", name, name+"/client.sock")
		}
	}
}

// shardedReleases are the released commits whose golden data is a sharded cluster.
var shardedReleases = []string{
	"6c6602c3", "730195fe", "e595d583", "a0e0f634", "34d5455d", "17c245d7", "0925cbc1",
}

// TestGoldenShards starts this version on the directories and configuration files of a sharded
// cluster of each release that has shards, and restores their archives.
func TestGoldenShards(t *testing.T) {
	for _, release := range shardedReleases {
		t.Run(release, func(t *testing.T) { testGoldenShards(t, release) })
	}
}

// copiedShardsConfig is the format of the configuration of a restored sharded cluster, for a node,
// its directory and its host.
const copiedShardsConfig = `{
  cluster: copy, node: %s, data: %s, insecure: true, slot_space: golden,
  disk: {reserve: 0}, wal: {segment_size: 4MiB},
  peers: [{name: a, addr: "127.37.91.1:7600"}, {name: b, addr: "127.37.91.2:7600"}],
  groups: [
    {name: g1, slots: 0-8191, nodes: [a, b], client: {tcp: "127.37.91.%[3]d:7601"}},
    {name: g2, slots: 8192-16383, nodes: [a, b], client: {tcp: "127.37.91.%[3]d:7602"}}]}`

func testGoldenShards(t *testing.T, release string) {
	g := unpackGolden(t, "../golden/"+release+"/")
	g.tags = map[string]string{"g1": "{b}", "g2": "{a}"}
	for group := range g.tags {
		g.replctl("restore copy/group-" + group + " --config a.yml --as copy --latest --group " + group)
		g.replctl("verify copy/group-" + group)
	}
	g.writeConfig("copy", fmt.Sprintf(copiedShardsConfig, "a", "copy", 1))
	g.writeConfig("empty", fmt.Sprintf(copiedShardsConfig, "b", "empty", 2))

	for _, node := range []string{"a", "b", "w", "copy", "empty"} {
		g.start(node)
	}
	g.replctl("--config a.yml slots status") // the slot records must match the configuration
	for group := range g.tags {
		g.checkReplies(group, "a/"+group+".sock")
		g.checkReplies(group, "b/"+group+".sock")
		g.checkWrites(group, "b", "b/"+group+".sock")
		g.replctl("--config copy.yml promote a --group " + group)
		g.checkWrites(group, "copy", "copy/"+group+".sock")
	}
	if release == "a0e0f634" {
		g.checkSalvage()
	}
}

// checkSalvage applies the write that a restore of g2 has undone. Release 0.6.0 quarantined such
// records on the restoring node, which is a.
func (g goldenCluster) checkSalvage() {
	g.t.Helper()
	const name = "52-52-255b0822b7470ceb"
	list := g.replctl("--config b.yml salvage list --group g2")
	if !regexp.MustCompile(name + ` .*given up by a restore`).MatchString(list) {
		g.t.Fatalf("the undone write is not listed:\n%s", list)
	}
	g.replctl("--config a.yml salvage apply " + name + " --group g2")
	if got := g.await("redis-cli", "-s", "b/g2.sock", "GET", "{a}undone"); got != "1\n" {
		g.t.Errorf("the salvaged key holds %q", got)
	}
}

// TestGoldenReshard finishes a reshard that was stopped in the middle of a key. The clusters keep
// the addresses that their marks name.
func TestGoldenReshard(t *testing.T) {
	g := unpackGolden(t, "../golden/reshard/")
	for _, name := range []string{"first", "second", "third"} {
		g.start(name)
	}
	g.checkReplies("default", "second/client.sock")
	g.replctl("--config third.yml reshard start --from 127.0.70.1:7002 --rate 0 --credentials " + g.dir + "/reshard")
	g.replctl("--config third.yml reshard cut-over")
	g.checkReplies("default", "third/client.sock")
	for old, next := range map[string]string{"first": "second", "second": "third"} {
		out, err := g.command("redis-cli", "-s", old+"/client.sock", "SET", "a", "lost").CombinedOutput()
		if !strings.Contains(string(out), "has moved to the cluster "+next) {
			t.Errorf("%s answers %q, %v", old, out, err)
		}
	}
}

type goldenCluster struct {
	t      *testing.T
	source string // the directory in test/golden
	dir    string
	tags   map[string]string // for each shard, the hash tag that replaces {TAG} in the queries
}

func unpackGolden(t *testing.T, source string) goldenCluster {
	need(t, "redis-cli", "redis-tools")
	g := goldenCluster{t: t, source: source, dir: t.TempDir()}
	if out, err := exec.Command("tar", "-xzf", g.source+"cluster.tar.gz", "--no-same-owner", "-C", g.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return g
}

func (g goldenCluster) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(g.t.Context(), program, args...)
	cmd.Dir = g.dir
	cmd.Env = append(os.Environ(), "REPLD_ARCHIVE_URL=file://"+g.dir+"/archive")
	return cmd
}

func (g goldenCluster) start(name string) {
	proctest.Start(g.t, g.command(cluster.Binary(g.t, "repld"), "--config", name+".yml"))
}

func (g goldenCluster) writeConfig(name, text string) {
	cluster.Must(g.t, os.WriteFile(filepath.Join(g.dir, name+".yml"), []byte(text), 0o600))
}

// await repeats a command until it succeeds, and returns its output.
func (g goldenCluster) await(program string, args ...string) string {
	g.t.Helper()
	var out []byte
	cluster.Until(g.t, waitLong, func() (err error) {
		if out, err = g.command(program, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s %.200q: %w\n%s", filepath.Base(program), args, err, out)
		}
		return nil
	})
	return string(out)
}

func (g goldenCluster) replctl(line string) string {
	g.t.Helper()
	return g.await(cluster.Binary(g.t, "replctl"), strings.Fields(line)...)
}

// goldenWrites changes the large keys that most golden data has, and creates them in the rest. Its
// last member needs state version 5.
const goldenWrites = `
	redis.call('zadd', KEYS[1], -1, 'first')
	redis.call('lpush', KEYS[2], 'gap', 'first', 'gap')
	redis.call('lrem', KEYS[2], 2, 'gap')
	redis.call('setrange', KEYS[3], 65535, 'edited')
	redis.call('sadd', KEYS[4], string.rep('m', 70000))
	return {redis.call('zrank', KEYS[1], 'first'), redis.call('lindex', KEYS[2], 0),
		redis.call('getrange', KEYS[3], 65535, 65540)}`

// checkWrites writes to a group through a socket of a node, waits for the end of the conversion,
// and verifies all copies.
func (g goldenCluster) checkWrites(group, node, socket string) {
	g.t.Helper()
	args := []string{"-e", "-s", socket, "EVAL", goldenWrites, "4"}
	for _, key := range []string{"large-zset", "large-list", "long-string", "large-set"} {
		args = append(args, g.tags[group]+key)
	}
	if got := g.await("redis-cli", args...); got != "0\nfirst\nedited\n" {
		g.t.Errorf("%s answers the writes with %q", socket, got)
	}
	flags := " --config " + node + ".yml --group " + group
	cluster.Until(g.t, waitLong, func() error {
		if out := g.replctl("upgrade finalize --plan" + flags); out != "the state already has version 6\n" {
			return fmt.Errorf("the upgrade of %s is not complete:\n%s", socket, out)
		}
		return nil
	})
	g.replctl("verify" + flags)
}

func (g goldenCluster) checkReplies(group, socket string) {
	g.t.Helper()
	queries, queriesErr := os.ReadFile(g.source + "queries.txt")
	want, err := os.ReadFile(filepath.Join(g.dir, group+".replies"))
	if err := errors.Join(queriesErr, err); err != nil {
		g.t.Fatal(err)
	}
	cluster.Until(g.t, waitLong, func() error {
		cli := g.command("redis-cli", "-s", socket)
		cli.Stdin = strings.NewReader(strings.ReplaceAll(string(queries), "{TAG}", g.tags[group]))
		if got, err := cli.CombinedOutput(); err != nil || !bytes.Equal(got, want) {
			return fmt.Errorf("%s replies otherwise than the version that wrote it (%v):\n%.2000q", socket, err, got)
		}
		return nil
	})
}
