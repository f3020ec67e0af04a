//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
)

// TestRedisTools checks that the modes of redis-cli and a default redis-benchmark run work against
// a node.
func TestRedisTools(t *testing.T) {
	t.Parallel()
	for _, tool := range []string{"redis-cli", "redis-benchmark"} {
		if _, err := exec.LookPath(tool); err != nil {
			needTool(t, tool, "apt-get install redis-tools")
		}
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a")})
	a := c.Node("a")
	waitWritable(t, a)
	run := func(stdin string, limit time.Duration, tool string, args ...string) string {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		cmd := exec.CommandContext(ctx, tool, append([]string{"-s", a.Socket}, args...)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if err != nil && ctx.Err() == nil {
			t.Errorf("%s %v: %v\n%s", tool, args, err, out)
		}
		return string(out)
	}
	script := filepath.Join(t.TempDir(), "field.lua")
	if err := os.WriteFile(script, []byte("return ARGV[1] .. ' is ' .. redis.call('hget', KEYS[1], ARGV[1])"), 0o600); err != nil {
		t.Fatal(err)
	}
	var pipe strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&pipe, "*3\r\n$3\r\nSET\r\n$%d\r\nk:%d\r\n$1\r\nv\r\n", len(fmt.Sprint("k:", i)), i)
	}
	for _, x := range []struct {
		stdin, args, want string
	}{
		{pipe.String(), "--pipe", "errors: 0, replies: 2000"},
		{"", "HSET h a 1 b 2", "2"},
		{"", "--bigkeys", "Biggest   hash found"},
		{"", "--memkeys", "Biggest string found"},
		{"", "--scan --pattern k:1999", "k:1999"},
		{"", "--csv HGETALL h", `"a","1","b","2"`},
		{"", "--json HGETALL h", `{"a":"1","b":"2"}`},
		{"", "-n 3 DBSIZE", "0"},
		{"", "--eval " + script + " h , b", "b is 2"},
		{"HELP SET\nHELP @string\n", "", "key value [NX|XX|IFEQ value|IFNE value|IFDEQ digest|IFDNE digest] [GET] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]"},
	} {
		if got := run(x.stdin, time.Minute, "redis-cli", strings.Fields(x.args)...); !strings.Contains(got, x.want) {
			t.Errorf("redis-cli %s prints\n%.2000s\nwant %s", x.args, got, x.want)
		}
	}
	if got := run("", time.Minute, "redis-cli", "--latency", "-i", "1"); len(strings.Fields(got)) != 4 {
		// Raw output: min, max, average, count.
		t.Errorf("redis-cli --latency prints %q", got)
	}
	for args, want := range map[string]string{
		// keys, memory, clients, blocked, requests, connections.
		"--stat -i 0.05":                     `(?m)^200\d +[\d.]+[KMG] +\d+ +0 +\d+ \(\+\d+\) +\d+`,
		"--latency-history -i 0.05 --no-raw": `samples\) -- [\d.]+ seconds range`,
		// Same as Redis without eviction.
		"--hotkeys": "replctl hotkeys to find hot keys",
	} {
		waitForOutput(t, want, "redis-cli", append([]string{"-s", a.Socket}, strings.Fields(args)...)...)
	}
	got := run("", 5*time.Minute, "redis-benchmark", "-n", "200", "-c", "10", "-q")
	for _, name := range []string{"PING_INLINE", "SET", "LPUSH", "SPOP", "ZADD", "LRANGE_600", "MSET"} {
		if !strings.Contains(got, name) {
			t.Errorf("redis-benchmark does not come to %s:\n%s", name, got)
		}
	}
	if strings.Contains(got, "rror") {
		t.Errorf("redis-benchmark: %s", got)
	}
}

// waitForOutput runs a program, which may never exit, until its output matches the regular
// expression want.
func waitForOutput(t *testing.T, want, tool string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "stdbuf", append([]string{"-oL", tool}, args...)...)
	out, err := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	if !regexp.MustCompile(want).MatchReader(bufio.NewReader(io.TeeReader(out, &said))) {
		t.Errorf("%s %v prints\n%.2000s\nwant %s", tool, args, &said, want)
	}
	cancel()
	_ = cmd.Wait()
}

// TestRedisExporterCommands checks the commands that redis_exporter sends.
func TestRedisExporterCommands(t *testing.T) {
	t.Parallel()
	c := cluster.InProcess(t, cluster.Spec{Nodes: cluster.Hot("a")})
	a := c.Node("a")
	waitWritable(t, a)
	ctx := t.Context()
	for _, question := range []string{
		"CLIENT SETNAME redis_exporter", "CONFIG GET *", "INFO ALL", "CLUSTER INFO", "SLOWLOG LEN", "SLOWLOG GET 1", "LATENCY LATEST", "LATENCY HISTOGRAM", "CLIENT LIST", "MODULE LIST", "MEMORY USAGE k", "TYPE k", "SCAN 0 MATCH k* COUNT 100",
	} {
		var args []any
		for _, word := range strings.Fields(question) {
			args = append(args, word)
		}
		err := a.Redis().Do(ctx, args...).Err()
		if err != nil && err.Error() != "redis: nil" && !strings.Contains(err.Error(), "cluster support disabled") {
			t.Errorf("%s: %v", question, err)
		}
	}
	info := a.Redis().Info(ctx, "all").Val()
	for _, field := range []string{
		"redis_version", "uptime_in_seconds", "connected_clients", "blocked_clients", "clients_in_timeout_table", "tracking_clients", "used_memory", "used_memory_rss", "used_memory_peak", "used_memory_lua", "used_memory_dataset",
		"used_memory_scripts", "number_of_cached_scripts", "total_system_memory", "maxmemory", "rdb_last_save_time", "rdb_current_bgsave_time_sec", "instantaneous_ops_per_sec", "instantaneous_input_kbps", "instantaneous_output_kbps",
		"used_cpu_sys_children", "used_cpu_user_children", "tracking_total_keys", "errorstat_ERR", "latency_percentiles_usec_info", "cmdstat_info", "role",
	} {
		if !strings.Contains(info, "\r\n"+field+":") {
			t.Errorf("INFO has no %s", field)
		}
	}
}
