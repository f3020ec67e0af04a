package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/config"
	"repld/internal/operate/setup"
)

const (
	threeDataNodes = "a=192.0.2.1 b=192.0.2.2 c=192.0.2.3"
	pairAndWitness = "a=192.0.2.1 b=192.0.2.2 w=192.0.2.3:witness"
)

// runInit runs replctl init with the folder dir. It returns all output, and whether it succeeded.
func runInit(t *testing.T, dir, line string) (string, bool) {
	t.Helper()
	out, errOut, code := replctl(t, append([]string{"init", "--dir", dir}, strings.Fields(line)...)...)
	return out + errOut, code == 0
}

// mustInit is like runInit for a command that has to succeed.
func mustInit(t *testing.T, dir, line string) string {
	t.Helper()
	out, ok := runInit(t, dir, line)
	if !ok {
		t.Fatalf("init %s: %s", line, out)
	}
	return out
}

// writtenPolicy returns the value of sync.policy in the file of a node, or "".
func writtenPolicy(t *testing.T, dir, node string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, node, setup.ConfigFile))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "sync: {policy: ")
	policy, _, _ := strings.Cut(rest, "}")
	return policy
}

// replaceChoice replaces the policy that --allow-one-copy has written. "" gives the files of 0.9.0.
func replaceChoice(t *testing.T, dir, setting string) {
	t.Helper()
	for _, node := range []string{"a", "b"} {
		file := filepath.Join(dir, node, setup.ConfigFile)
		text, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, []byte(strings.Replace(string(text), "sync: {policy: shrink}", setting, 1)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// R41: init writes two data nodes only with consent, and both remedies of its refusal work.
func TestInitAsksForConsentToOneCopy(t *testing.T) {
	for _, x := range []struct{ refused, proposal, withThree string }{
		{pairAndWitness, "name a third data node", threeDataNodes},
		{pairAndWitness + " --redis-server", "name a third data node", threeDataNodes + " --redis-server"},
		{pairAndWitness + " --shards 2", "name a third data node", threeDataNodes + " --shards 2"},
		{threeDataNodes + " --shards 2 --copies 2", "third data node with --copies 3", threeDataNodes + " --shards 2 --copies 3"},
	} {
		dir := filepath.Join(t.TempDir(), "shop")
		out, ok := runInit(t, dir, "shop "+x.refused)
		_, rest, _ := strings.Cut(out, x.proposal)
		if _, err := os.Stat(dir); ok || err == nil || !strings.Contains(rest, "--allow-one-copy") {
			t.Fatalf("init %s has written files, or does not name both ways in order: %s", x.refused, out)
		}
		for line, want := range map[string]string{x.refused + " --allow-one-copy": "shrink", x.withThree: ""} {
			dir := filepath.Join(t.TempDir(), "shop")
			mustInit(t, dir, "shop "+line)
			if got := writtenPolicy(t, dir, "a"); got != want {
				t.Errorf("init %s writes the policy %q", line, got)
			}
			if strings.Contains(line, "--redis-server") { // its arguments complete the file
				continue
			}
			for _, node := range setupNodes(line) {
				o := config.LoadOptions{File: filepath.Join(dir, node, setup.ConfigFile), Strict: true}
				if _, err := config.Load(o); err != nil {
					t.Errorf("init %s, node %s: %v", line, node, err)
				}
			}
		}
	}
}

// setupNodes returns the names of the nodes in the arguments of init.
func setupNodes(line string) (names []string) {
	for arg := range strings.FieldsSeq(line) {
		if name, _, isNode := strings.Cut(arg, "="); isNode {
			names = append(names, name)
		}
	}
	return names
}

// R41: --from keeps the choice of a folder, and asks only for a new pair that has none.
func TestInitFromKeepsChoice(t *testing.T) {
	const pair, three = "a=192.0.2.21 b=192.0.2.22 w=192.0.2.23:witness", "a=192.0.2.21 b=192.0.2.22 c=192.0.2.23"
	for _, x := range []struct{ setting, line, want string }{
		{"sync: {policy: shrink}", "shop " + pair, "shrink"},
		{"sync: {policy: shrink}", "shop " + pair + " --rehearsal", "shrink"},
		{"sync: {policy: shrink}", "next " + pair, "shrink"},
		{"sync: {policy: block}", "shop " + pair, "block"},
		{"", "shop " + three, ""},
		{"", "shop " + pair + " --allow-one-copy", "shrink"},
		{"", "shop " + pair, "refused"},
		{"", "next " + pair, "refused"},
	} {
		old, dir := filepath.Join(t.TempDir(), "shop"), filepath.Join(t.TempDir(), "new")
		mustInit(t, old, "shop "+pairAndWitness+" --allow-one-copy --archive file:///backup")
		replaceChoice(t, old, x.setting)
		out, ok := runInit(t, dir, x.line+" --from "+old)
		got := out
		if ok {
			got = writtenPolicy(t, dir, "a")
		} else if strings.Contains(out, "--allow-one-copy") {
			got = "refused"
		}
		if got != x.want {
			t.Errorf("init %s from a folder with %q: got %q, want %q", x.line, x.setting, got, x.want)
		}
	}
}

// R41: changing the folder of an existing pair neither asks for a choice nor makes one.
func TestInitAddAndUpdateMakeNoChoice(t *testing.T) {
	for setting, want := range map[string]string{"": "", "sync: {policy: shrink}": "shrink"} {
		dir := filepath.Join(t.TempDir(), "shop")
		mustInit(t, dir, "shop "+pairAndWitness+" --allow-one-copy")
		replaceChoice(t, dir, setting)
		if out := mustInit(t, dir, "shop --add d=192.0.2.4"); !strings.Contains(out, "in place of a data node:") {
			t.Errorf("init --add does not say which node d can replace:\n%s", out)
		}
		mustInit(t, dir, "shop --update b=192.0.2.2 d=192.0.2.4 w=192.0.2.3:witness --removed a")
		o := config.LoadOptions{File: filepath.Join(dir, "d", setup.ConfigFile)}
		if c, err := config.Load(o); err != nil || (c.Sync.Policy == "shrink") != (want == "shrink") {
			t.Errorf("with %q, the new node has another policy: %v", setting, err)
		}
		// The successor of a witness would be a witness.
		out := mustInit(t, dir, "shop --add c=192.0.2.3")
		if strings.Contains(out, "node replace") || !strings.Contains(out, "docs/operating/witness.md") {
			t.Errorf("init --add on the machine of the witness:\n%s", out)
		}
	}
}
