package server

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"repld/internal/redis/acl"
)

// The stored rules are in a normal form, which repeating an edit does not change.
func TestEditUser(t *testing.T) {
	table := allCommands()
	hash := fmt.Sprintf("#%x", sha256.Sum256([]byte("p")))
	for rules, want := range map[string]string{
		"":                                    "off resetchannels -@all",
		"on >p >q <q ~a %R~b %W~b &c &c +GET": "on " + hash + " ~a ~b resetchannels &c -@all +get",
		"reset ~a allkeys &c allchannels +get +@all": "off ~* &* +@all",
		"resetkeys %R~* ~a %W~*":                     "off ~* resetchannels -@all",
		"+@all +get -set -@string +set":              "off resetchannels +@all -@string +set",
		"-get +client|id +select|1 +client":          "off resetchannels -@all +select|1 +client",
		"+@all -@json":                               "off resetchannels +@all -@json",
		"on >p ~a +get reset nopass":                 "off nopass resetchannels -@all",
	} {
		once, err := acl.Edit(table, "u", "", strings.Fields(rules))
		if err != nil || once != want {
			t.Errorf("%s: got %q (%v), want %q", rules, once, err, want)
		}
		if again, err := acl.Edit(table, "u", once, strings.Fields(rules)); err != nil || again != want {
			t.Errorf("%s, repeated: got %q (%v), want %q", rules, again, err, want)
		}
	}
	for _, rule := range []string{"", ">", "~a b", "~a\u00a0+@all", "&a\n", "~\xff", "~\x00", "(+get)", "#00", "~" + strings.Repeat("k", 20<<10)} {
		if stored, err := acl.Edit(table, "u", "", []string{rule}); err == nil {
			t.Errorf("%.20q is stored as %.50q", rule, stored)
		}
	}
}

// A pattern after the one for all keys or channels is refused, except in a file.
func TestPatternAfterAll(t *testing.T) {
	table := allCommands()
	for rule, hint := range map[string]string{"~a": "resetkeys", "%R~a": "resetkeys", "&a": "resetchannels"} {
		if _, err := acl.Edit(table, "u", "off ~* &*", []string{rule}); err == nil || !strings.Contains(err.Error(), hint) {
			t.Errorf("%s: %v, want a refusal that names %s", rule, err, hint)
		}
		if _, err := acl.Edit(table, "u", "off ~* &*", []string{hint, rule}); err != nil {
			t.Errorf("%s %s: %v", hint, rule, err)
		}
	}
	file, err := acl.Parse(table, "user u off ~* ~a &* &a")
	if err != nil {
		t.Fatal(err)
	}
	if got := file.Get("u").StoredRules(); got != "off ~* &* -@all" {
		t.Errorf("the user of the file is adopted as %q", got)
	}
}

// The normal form allows exactly the commands that the rules did.
func TestStoredRulesKeepPermissions(t *testing.T) {
	table := allCommands()
	choices := strings.Fields("+@all -@all +@read -@read +get -get +client -client +client|id -client|id +select|1 -select -@connection")
	for _, a := range choices {
		for _, b := range choices {
			for _, c := range []string{"+client|id", "-@read"} {
				rules := strings.Join([]string{"on >p", a, b, c}, " ")
				file, err := acl.Parse(table, "user u "+rules)
				if err != nil {
					t.Fatal(err)
				}
				stored, err := acl.ParseReplicated(table, map[string]string{"u": file.Get("u").StoredRules()}, nil)
				if err != nil || !acl.NewLogin(file.Get("u"), sha256.Sum256([]byte("p"))).ValidIn(stored) {
					t.Errorf("%s differs from %s (%v)", rules, stored.Get("u").Rules, err)
				}
			}
		}
	}
}

// Rules of a later release disable their user, and no other.
func TestUnreadableUserIsDisabled(t *testing.T) {
	list, err := acl.ParseReplicated(allCommands(), map[string]string{"new": "on >p +@all -future", "old": "on >p +get"}, nil)
	if err == nil || list.Get("new").On || !list.Get("old").On {
		t.Errorf("users %+v and %+v, error %v", list.Get("new"), list.Get("old"), err)
	}
}
