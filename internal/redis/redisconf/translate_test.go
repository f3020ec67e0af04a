package redisconf

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/redis/resp"
)

func translate(line, dir string) (*Config, error) {
	args, _ := resp.SplitWords(line)
	return Translate(args, dir, new(Input))
}

func TestDirectivesAreApplied(t *testing.T) {
	const tls = "--port 0 --tls-port 7 --tls-cert-file c --tls-key-file k --tls-ca-cert-file ca"
	for _, x := range []struct{ args, key, want string }{
		{"", "client.tcp", ":6379"},
		{"", "client.protected_mode", "on"},
		{"--protected-mode NO", "client.protected_mode", "off"},
		{`--port 1 --save "--PORT 2"`, "client.tcp", ":2"},
		{"--port 0 --unixsocket s", "client.tcp", ""},
		{"--unixsocket s --dir a --dir b", "client.socket", "/w/a/b/s"},
		{"--unixsocket s", "client.socket_mode", "0700"},
		{"--dir /data", "data", "/data/repld"},
		{"--bind * -::*", "client.bind", "0.0.0.0,-::"},
		{`--bind "127.0.0.1 ::1"`, "client.bind", "127.0.0.1,::1"},
		{"--maxmemory 1m", "limits.size", "1000000"},
		{"--maxmemory 1MB", "evict.policy", "noeviction"},
		{"--maxmemory-policy allkeys-lfu", "evict.policy", "noeviction"},
		{"--maxmemory-policy volatile-lru", "evict.policy", "volatile-lru"},
		{"--maxmemory 0", "limits.size", "0"},
		{"", "evict.policy", ""},
		{"--timeout 5", "client.idle_timeout", "5s"},
		{"--loglevel warning --bio_cpulist 1", "log.level", "warn"},
		{tls, "client.tcp", ":7"},
		{tls, "client.tls_ca", "/w/ca"},
		{tls, "client.insecure", ""},
		{tls + " --tls-auth-clients no", "client.tls_ca", ""},
	} {
		c, err := translate(x.args, "/w")
		if err != nil {
			t.Errorf("%s: %v", x.args, err)
		} else if got := c.Settings[x.key].Text; got != x.want {
			t.Errorf("%s: %s is %q, want %q", x.args, x.key, got, x.want)
		}
	}
}

func TestRefusalsNameAnAlternativeAndNoSecret(t *testing.T) {
	for args, want := range map[string]string{
		"--requirepass":                          "exactly one value",
		"--requirepass a secret":                 "exactly one value",
		"--requirepass=secret":                   "instead of =",
		"--requirepas secret":                    "unknown directive",
		"-a secret":                              "options like --port",
		"--masterauth secret":                    "certificates",
		"--tls-key-file-pass secret":             "without a passphrase",
		"--rename-command FLUSHALL secret":       "aclfile",
		"--user default on >secret ~* &* +@all":  "aclfile",
		"--user default on nopass ~* &* +@read":  "aclfile",
		"--replicaof host 1":                     "replctl init",
		"--cluster-enabled yes":                  "--shards",
		"--databases 17":                         "from 1 to 16",
		"--tls-port 7":                           "set port 0",
		"--tls-protocols TLSv1.3":                "remove it",
		"--port 0":                               "unixsocket",
		`--bind ""`:                              "port 0",
		"--dbfilename ../x":                      "with dir",
		"--maxmemory 1g --maxmemory-policy lifo": "allkeys-lru",
		"--preload-file rdb:/secret":             "into dir",
		"--include absent":                       "no such file",
	} {
		_, err := translate(args, "/w")
		text := fmt.Sprint(err)
		if !strings.Contains(text, want) || strings.Contains(text, "secret") {
			t.Errorf("%s: %v, want %q", args, err, want)
		}
	}
}

func TestTuningOfRedis810IsIgnored(t *testing.T) {
	ignored := []string{
		"backup-sealed-ttl", "backupdirname", "hash-max-template-entries", "hash-min-template-entries",
		"hash-rdb-load-min-template-entries", "hash-rdb-load-template-disassembly-threshold",
	}
	args := "--" + strings.Join(ignored, " 4 --") + ` 4 --preload-file "" --tls-expected-peer-name ""`
	c, err := translate(args, "/w")
	if err != nil || fmt.Sprint(c.Ignored) != fmt.Sprint(ignored) {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	const password = `--a "b" #c`
	dir := t.TempDir()
	for name, text := range map[string]string{
		"redis.conf": "\xef\xbb\xbf# it's \xe9\r\n \r\n\tPort 1 \r\ninclude *.inc\r\nhz 10",
		"a.inc":      "port 2\nrequirepass '" + password + "'\n",
		"b.inc": fmt.Sprintf("user default on sanitize-payload #%x ~* &* +@all\n",
			sha256.Sum256([]byte(password))),
		".hidden.inc": "nonsense",
		"loop.conf":   "include loop.conf",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range []string{"redis.conf", "redis.conf --requirepass '" + password + "'"} {
		c, err := translate(args, dir)
		if err != nil {
			t.Fatal(err)
		}
		port := Setting{Text: ":2", Origin: dir + "/a.inc:1: port"}
		if c.Password != password || c.Settings["client.tcp"] != port ||
			fmt.Sprint(c.Ignored) != "[hz]" {
			t.Errorf("%s: %+v", args, c)
		}
	}
	if _, err := translate("loop.conf", dir); !strings.Contains(fmt.Sprint(err), "each other") {
		t.Errorf("a file that includes itself: %v", err)
	}
}

func TestIncludeAboveLinkedDirectory(t *testing.T) {
	dir := t.TempDir()
	for _, err := range []error{
		os.MkdirAll(dir+"/releases/1", 0o700),
		os.Symlink("releases/1", dir+"/current"),
		os.WriteFile(dir+"/releases/a.conf", []byte("requirepass secret"), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := Translate([]string{"--dir", "current", "--include", "../*.conf"}, dir, new(Input))
	if err != nil || c.Password != "secret" {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestSavePointsAddUp(t *testing.T) {
	for args, want := range map[string]string{
		"":                            "3600 1 300 100 60 10000",
		`--save 9 1 --save "8 2 7 3"`: "9 1 8 2 7 3",
		`--save 9 1 --save ""`:        "",
		`--save --save 9 1 --save no`: "9 1",
	} {
		if c, err := translate(args, "/w"); err != nil || c.Schedule.String() != want {
			t.Errorf("%s: %+v, %v", args, c, err)
		}
	}
}

func TestLFUIsAppliedAsLRU(t *testing.T) {
	c, err := translate("--maxmemory 1g --maxmemory-policy Volatile-LFU", "/w")
	if err != nil || c.Settings["evict.policy"].Text != "volatile-lru" || len(c.Warnings) != 1 {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestOptionsOverrideStandardInput(t *testing.T) {
	for line, want := range map[string]string{"-": "1", "- --port 2": "2", "--port 2 -": "2"} {
		args := strings.Fields(line)
		c, err := Translate(args, "/w", &Input{Stdin: []byte("\xef\xbb\xbfport 1\r\n")})
		if err != nil || !ReadsStdin(args) || c.Reported["port"] != want {
			t.Errorf("%s: %+v, %v", line, c, err)
		}
	}
	if ReadsStdin([]string{"--requirepass", "-"}) {
		t.Error("a value is taken for standard input")
	}
}

func TestReplicatedNodeKeepsItsLog(t *testing.T) {
	for _, s := range []Scale{{MaxMemory: 16 * mebibyte}, {Volume: 64 * mebibyte}} {
		alone := s.Sizes()["wal.retain"]
		s.Replicated = true
		if _, lowered := s.Sizes()["wal.retain"]; lowered || alone != 4*mebibyte {
			t.Errorf("%+v: %v, and alone %d", s, s.Sizes(), alone)
		}
	}
}

func TestAllRefusedLinesAreNamedAtOnce(t *testing.T) {
	var text string
	var want []string
	for i, x := range [][2]string{
		{"loadmodule /m/bloom.so", "loadmodule bloom.so"},
		{"loadmodule /m/search.so", "loadmodule search.so"},
		{"loadmodule /m/rejson.so", ""},
		{`rename-command KEYS ""`, "rename-command KEYS"},
		{"rename-command CONFIG secret", "rename-command CONFIG"},
		{`logfile "open`, "the quotes"},
		{"replicaof a 1", "replicaof"},
		{"replicaof b 1", "replicaof"},
		{"cluster-enabled yes", ""},
		{"cluster-enabled no", ""},
	} {
		text += x[0] + "\n"
		if x[1] != "" {
			want = append(want, fmt.Sprintf(":%d: %s", i+1, x[1]))
		}
	}
	_, err := Translate([]string{"-"}, "/w", &Input{Stdin: []byte(text)})
	for _, line := range want {
		if got := fmt.Sprint(err); !strings.Contains(got, line) || strings.Count(got, "\n") >= len(want) {
			t.Fatalf("want %d lines with %q:\n%s", len(want), line, got)
		}
	}
}
