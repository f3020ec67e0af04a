//go:build e2e

package migration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// replctlSteps use each command that needs a path or a name of the node. ctl is replctl with the
// flags of a form. They leave a=2 and b=1.
var replctlSteps = []string{
	`ctl wait; ctl status | grep "active a"; ctl reload; ctl doctor || [ $? = 3 ]`,
	`cli SET a 1; ctl backup create; ctl backup list; ctl backup check; ctl checkpoints`,
	`cli INCR a; cli SET b 1; ctl log dump | grep -w b; ctl log grep b; ctl verify; ctl diverged list`,
	`ctl export $SITE/out.rdb; ctl usage; ctl events; ctl history`,
	`$CTL watch --from 1 >$SITE/feed & until grep -w b $SITE/feed; do kill -0 $!; done; kill $!`,
	`cli DEL b; ctl restore --keys b --before 'DEL b' --force; [ $(cli GET b) = 1 ]`,
	`cli FLUSHALL; cli SAVE || [ -z "$(cli CONFIG GET save | sed 1d)" ]; ctl restore --in-place --before CLEAR --plan`,
	`ctl restore --in-place --before CLEAR --force; [ $(cli GET a) = 2 ]`,
	`ctl backup create; ctl restore $SITE/look --as look --latest`,
}

func TestReplctlWorksInPlaceOfRedisAsElsewhere(t *testing.T) {
	const socket = " --socket $SITE/data/repld/admin.sock"
	type form struct{ name, dir, flags string }
	forms := []form{
		{"in its directory", "data", ""},
		{"with its file", ".", "--config own.yml" + socket},
	}
	if testenv.Size(false, true) {
		forms = append(forms,
			form{"in its directory with its file", "data", "--config ../own.yml"},
			form{"by its socket", "/", socket})
	}
	for _, x := range append(forms, form{"ordinary node", "/", "--config $SITE/repld.yml"}) {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.password = secret
			archive := `archive: {url: "file://` + s.dir + `/archive", interval: 100ms}` + "\n"
			s.write("own.yml", archive)
			s.write("password", secret)
			s.write("repld.yml", archive+"cluster: redis\nnode: a\ndata: data/repld\n"+
				"client: {tcp: '127.0.0.1:6379', password_file: password}\n")
			s.shell("mkdir archive data")
			inPlace := x.name != "ordinary node"
			program := cluster.Binary(t, "repld")
			args := "--config repld.yml"
			if inPlace {
				program = "env"
				args = "REPLD_CONFIG=own.yml REPLD_CLIENT_DEFAULT_HISTORY=true " + s.repld +
					" --dir data --requirepass " + secret
			}
			p, _ := s.start(program, args)
			prelude := replctlPrelude(t, x.dir, x.flags)
			for _, step := range replctlSteps {
				s.shell(prelude + step)
			}
			if strings.Contains(x.flags, "--config") {
				lsn := s.shell(prelude + `cli INFO replication | sed -n 's/\r//; s/^master_repl_offset://p'
					cli SET a 3 >&2; ctl backup create >&2`)
				s.stop(p)
				s.shell(prelude + `ctl backup list; ctl log dump $SITE/data/repld
					ctl restore $SITE/data/repld --whole-cluster --force --to-lsn ` + lsn)
				p, _ = s.start(program, args)
				s.shell(prelude + `ctl wait; [ $(cli GET a) = 2 ]`)
			}
			s.stop(p)
			if inPlace {
				s.requireRedisHas("--dir data", "a", "2")
			}
		})
	}
}

func replctlPrelude(t *testing.T, dir, flags string) string {
	return "export SITE=$PWD REDISCLI_AUTH=" + secret + "; cd " + dir + `
		cli() { redis-cli -e "$@"; }
		CTL="` + cluster.Binary(t, "replctl") + " " + flags + `"
		ctl() { $CTL "$@"; }
		`
}

func (s *site) requireRedisHas(args, key, want string) {
	s.t.Helper()
	s.password = ""
	p, c := s.start("redis-server", args)
	defer p.Kill()
	if got := c.Get(s.t.Context(), key).Val(); got != want {
		s.t.Errorf("Redis finds %s=%q, want %q", key, got, want)
	}
}

// The node has no archive of its own, and the restore leaves its log shorter than its last save.
func TestStopSavesRestoredData(t *testing.T) {
	const args = "--appendonly yes --requirepass " + secret
	s := newSite(t)
	s.password = secret
	s.shell("mkdir archive")
	archive := "file://" + s.dir + "/archive"
	p, _ := s.start("env", "REPLD_ARCHIVE_URL="+archive+" "+s.repld+" "+args)
	prelude := replctlPrelude(t, ".", "")
	lsn := s.shell(prelude + `cli SET a 2 >&2; ctl backup create >&2
		cli INFO replication | sed -n 's/\r//; s/^master_repl_offset://p'`)
	s.stop(p)
	p, _ = s.start(s.repld, args)
	s.shell(prelude + `cli FLUSHALL; cli -r 20 INCR b; cli SAVE
		ctl restore --in-place --from ` + archive + " --force --to-lsn " + lsn)
	s.stop(p)
	s.requireRedisHas("--appendonly yes", "a", "2")
}

func TestAdviceWithoutSettingsOfRedisServer(t *testing.T) {
	s := newSite(t)
	s.write("own.yml", "wal: {retain: 8MiB}\n")
	s.write("other.yml", "node: b\n")
	cluster.Must(t, os.Mkdir(filepath.Join(s.dir, "data"), 0o700))
	p, _ := s.start(s.repld, "--dir data")
	prelude := replctlPrelude(t, ".", "")
	s.shell(prelude + `ctl --config own.yml log dump 2>&1 | grep "use --socket DIR/repld/admin.sock"
		ctl --config own.yml --socket data/repld/admin.sock log dump
		ctl --config other.yml --socket data/repld/admin.sock restore --in-place --latest 2>&1 |
			grep "correct --config or --socket"`)
	s.stop(p)
	s.shell(prelude + `ctl --config own.yml log dump 2>&1 | grep -e --print-config
		` + s.repld + ` --dir data --print-config >all.yml; ctl --config all.yml log dump`)
}
