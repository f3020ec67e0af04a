package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Invalid arguments are rejected with an explanation before a node is contacted, and nothing is
// created or changed. No node is running, so contacting one would give exit code 1.
func TestInvalidArguments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	nowhere := filepath.Join(dir, "nowhere")
	for _, tc := range []struct {
		line, says string
		code       int
	}{
		{"promote b --before=", "--before is empty", exitUsage},
		{"promote b --to-time=", "--to-time is empty", exitUsage},
		{"promote b --to-lsn 0", "the first record is 1", exitUsage},
		{"promote b --to-lsn -3", "invalid argument", exitUsage},
		{"promote b --before FROB", "want 'KIND PATTERN'", exitUsage},
		{"promote b --before DEL", "names no key pattern", exitUsage},
		{"promote b --to-lsn 5 --before CLEAR", "use only one of them", exitUsage},
		{"promote b --after 7", "require --before", exitUsage},
		{"salvage apply x --except=", "--except is empty", exitUsage},
		{"salvage apply x --keys=", "--keys is empty", exitUsage},
		{"salvage apply", "requires at least 1 arg", exitUsage},
		{"salvage apply x --except CLEAR --except=", "--except is empty", exitUsage},
		{"restore --in-place --before FROB", "want 'KIND PATTERN'", exitUsage},
		{"restore --in-place --before CLEAR --latest", "exactly one of", exitUsage},
		{"restore --in-place --latest --since 1h", "require --before", exitUsage},
		{"restore --in-place --before CLEAR --after g1=5,7", "one for each group", exitUsage},
		{"restore " + nowhere + " --from= --of shop", "--from is empty", exitUsage},
		{"restore " + nowhere + " --from file:///x --of shop --as shop --node a --latest", "a cluster name other than", exitUsage},
		{"restore " + nowhere + " --from file:///x --of shop --as y --node a", "specify the recovery target", exitUsage},
		{"restore " + nowhere + " --from file://" + nowhere + " --of shop --as y --node a --latest", "there is no archive", exitError},
		{"restore " + nowhere + " --from file://" + nowhere + " --of shop --as y --node a --latest --generation 1", "there is no archive", exitError},
		{"backup list --from file://" + nowhere + " --of shop", "there is no archive", exitError},
		{"backup check --from ftp://x --of shop", "want file:///path, s3://", exitError},
		{"backup expire --keep 0 --from file:///x --of shop", "at least 1", exitUsage},
		{"backup expire --grace 0 --from file:///x --of shop", "--grace 1s", exitUsage},
		{"certs init shop --valid 0 --dir " + nowhere, "--valid 8760h", exitUsage},
		{"restore --in-place --latest --to-lsn 0", "the first record is 1", exitUsage},
		{"import x --check=false --group a --group b", "give it once", exitUsage},
		{"backup frobnicate", "unknown command", exitUsage},
		{"reseed b --only", "needs --from-archive", exitUsage},
		{"reseed b c", "at most 1 arg", exitUsage},
		{"verify --rate fast", "not a size", exitUsage},
		{"receipt check 1/2", "not a position", exitUsage},
		{"reshard start", "--from HOST:PORT", exitUsage},
		{"reshard start --from a:1 --rate fast", "not a size", exitUsage},
		{"reshard start --from a:1 --credentials login", "not an absolute path", exitUsage},
		{"reshard cut-over --max-pause 0s", "not positive", exitUsage},
		{"reshard cutover", "unknown command", exitUsage},
		{"init shop a=192.0.2.11 --instance two --dir " + nowhere, "--instance needs --from", exitUsage},
		{"init shop a=192.0.2.11 --from " + dir + " --dir " + nowhere, "no folder of a data node", exitUsage},
		{"drill a b", "at most 1 arg", exitUsage},
		{"hold a b", "at most 1 arg", exitUsage},
	} {
		_, said, code := replctl(t, append(strings.Fields(tc.line), "--socket", filepath.Join(dir, "none"))...)
		if code != tc.code || !strings.Contains(said, tc.says) {
			t.Errorf("%s: exit %d, want %d\n%s\nwant %q", tc.line, code, tc.code, said, tc.says)
		}
		if strings.HasPrefix(tc.line, "restore") {
			_ = os.RemoveAll(nowhere) // remove the lock file
		}
		if _, err := os.Stat(nowhere); err == nil {
			t.Fatalf("%s made %s", tc.line, nowhere)
		}
	}
}
