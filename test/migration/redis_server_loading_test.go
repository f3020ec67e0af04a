//go:build e2e

package migration

import (
	"bytes"
	"compress/gzip"
	"errors"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
)

// endlessAOF returns a small file with a hundred million commands.
func endlessAOF(t *testing.T) string {
	var part bytes.Buffer
	w := gzip.NewWriter(&part)
	_, err := w.Write(bytes.Repeat([]byte("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"), 1_000_000))
	cluster.Must(t, errors.Join(err, w.Close()))
	return strings.Repeat(part.String(), 100)
}

func TestClientsGetLoadingDuringImport(t *testing.T) {
	s := newSite(t)
	s.write("appendonly.aof", endlessAOF(t))
	s.write("users.acl", "user app on >"+secret+" ~* +@all -ping\n")
	const login, user = "redis-cli -a " + secret, "redis-cli --user app -a " + secret
	for _, x := range []struct{ args, remote, script string }{
		{"--unixsocket s", "DENIED", `
			for command in PING 'SET a 1' 'GET a' SAVE 'CONFIG SET maxclients 9' 'SUBSCRIBE a'; do
				redis-cli $command | grep ^LOADING
			done
			redis-cli -s s -3 -n 1 BLPOP a 0 | grep ^LOADING
			redis-cli INFO everything | grep ^loading:1
			redis-cli SHUTDOWN`},
		{"--requirepass " + secret, "NOAUTH",
			"redis-cli AUTH wrong | grep WRONGPASS; " + login + " PING | grep ^LOADING; " +
				login + " SHUTDOWN"},
		{"--aclfile users.acl", "NOAUTH",
			user + " PING | grep NOPERM; " + user + " GET a | grep ^LOADING; " + user + " SHUTDOWN"},
	} {
		p := proctest.Start(t, s.command(s.repld, "--appendonly yes "+x.args))
		s.awaitOutput(p, "importing the data of Redis")
		got, _ := s.remote.Command("redis-cli", "-h", s.host.IP, "PING").CombinedOutput()
		if !strings.Contains(string(got), x.remote) {
			t.Errorf("%s: another host gets %s, want %s", x.args, got, x.remote)
		}
		s.shell(cluster.Binary(t, "replctl") + " status 2>&1 | grep 'not finished importing'")
		s.shell(x.script)
		s.awaitOutput(p, "shutdown requested")
		p.Kill() // the import notices the stop only with its next read of the file
		s.shell("[ ! -e repld ]")
	}
}

func TestStopDuringImportSucceeds(t *testing.T) {
	s := newSite(t)
	s.write("appendonly.aof", strings.Repeat("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n", 2_000_000))
	p := proctest.Start(t, s.command(s.repld, "--appendonly yes"))
	s.awaitOutput(p, "importing the data of Redis")
	s.stop(p)
	s.awaitOutput(p, "stopped during the import")
}
