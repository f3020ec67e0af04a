package users

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

var table = commands.NewTable([]*commands.Command{{Name: "ping", Arity: 1}})

// editor has the only method of [Sessions] that [Authority.plan] needs.
type editor struct{ Sessions }

func (editor) EditUser(name, stored string, rules []string) (string, error) {
	return acl.Edit(table, name, stored, rules)
}

// world is a group with the user app, and what its operator has been told.
type world struct {
	rows     map[string]string
	line     string // the password of app in the active's file, or ""
	recorded bool   // a command has changed or removed app, and none has asked for the file since
	password string // that the last of those commands has left, or ""
}

// logins returns the passwords of app that a node with a line and with overrides admits.
func (w world) logins(t *testing.T, line string, o acl.Overrides) (admitted []string) {
	text := "user default on >operator\nuser other on >other\n"
	if line != "" {
		text += "user app on >" + line
	}
	file, err := acl.Parse(table, text)
	if err != nil {
		t.Fatal(err)
	}
	users, _ := splitRows(w.rows)
	replicated, err := acl.ParseReplicated(table, users, nil)
	if err != nil {
		t.Fatal(err)
	}
	all := acl.Merge(file, replicated, o)
	if all.Get("default") == nil || (all.Get("other") == nil) != o.Unknown {
		t.Fatalf("%+v with %+v admits %v", w, o, all.Names)
	}
	for _, password := range []string{"old", "line", "new", "earlier"} {
		if u := all.Get("app"); u != nil && slices.Contains(u.Passwords, sha256.Sum256([]byte(password))) {
			admitted = append(admitted, password)
		}
	}
	return admitted
}

// change runs a command, and reports whether it was accepted.
func (w *world) change(c admin.UserChange) bool {
	file := map[string]string{}
	if _, o := splitRows(w.rows); w.line != "" && !slices.Contains(o.names(), "app") {
		file["app"] = "on >" + w.line
	}
	c.Name = "app"
	a := Authority{o: AuthorityOptions{Node: Node{Sessions: editor{}}}}
	edits, _, err := a.plan(w.rows, admin.ChangeUsersRequest{Changes: []admin.UserChange{c}}, file)
	w.rows = maps.Clone(w.rows)
	maps.Copy(w.rows, edits)
	maps.DeleteFunc(w.rows, func(_, rules string) bool { return rules == "" })
	return err == nil
}

var modelEvents = map[string]func(*world){
	"set": func(w *world) {
		if w.change(admin.UserChange{Rules: []string{"reset", "on", ">new"}}) {
			w.recorded, w.password = true, "new"
		}
	},
	"adopt": func(w *world) {
		if w.change(admin.UserChange{FromFile: true, EvenIfHidden: true}) && !w.recorded {
			w.recorded, w.password = true, w.line
			if w.line == "" {
				w.password = "earlier"
			}
		}
	},
	"remove": func(w *world) {
		known := w.recorded || w.line != "" || w.rows["app"] != ""
		if w.change(admin.UserChange{Delete: true, EvenIfHidden: true}) && known {
			w.recorded, w.password = true, ""
		}
	},
	"use the file": func(w *world) {
		w.change(admin.UserChange{Delete: true, UseFile: true, EvenIfHidden: true})
		w.recorded = false
	},
	"import what is stored": func(w *world) {
		if rules := w.rows["app"]; rules != "" && w.line != "" {
			w.change(admin.UserChange{Rules: strings.Fields("reset " + rules), EvenIfHidden: true})
		}
	},
	"query":           func(w *world) { w.change(admin.UserChange{MustExist: true, EvenIfHidden: true}) },
	"add the line":    func(w *world) { w.line = "line" },
	"remove the line": func(w *world) { w.line = "" },
}

// R43: after any history, a node with any file admits exactly what the last command has left.
// Without one, it admits what release 0.9.0 did.
func TestEveryHistoryOfAUser(t *testing.T) {
	earlier := map[string]string{"app": fmt.Sprintf("on #%x resetchannels -@all", sha256.Sum256([]byte("earlier")))}
	seen := map[string]bool{}
	for queue := []world{{rows: map[string]string{}}, {rows: earlier}}; len(queue) > 0; queue = queue[1:] {
		w := queue[0]
		_, o := splitRows(w.rows)
		for _, line := range []string{"", "old", "line"} {
			want := line
			if w.recorded {
				want = w.password
			} else if line == "" && w.rows["app"] != "" {
				want = "earlier"
			}
			if got := strings.Join(w.logins(t, line, acl.Overrides{Names: o.names()}), " "); got != want {
				t.Fatalf("%+v: a node with the line %q admits %q, want %q", w, line, got, want)
			}
		}
		if slices.Contains(w.logins(t, "old", acl.Overrides{Unknown: true}), "old") {
			t.Fatalf("%+v: a rebuilt node admits its line", w)
		}
		for _, happen := range modelEvents {
			next := w
			if happen(&next); !seen[fmt.Sprint(next)] {
				seen[fmt.Sprint(next)] = true
				queue = append(queue, next)
			}
		}
	}
}

func TestRemovedUsersAreRememberedUpToALimit(t *testing.T) {
	o := overrides{}
	o.record("app", true, nil, map[string]string{"app": "on"})
	for i := range maxRemembered + 10 {
		session := map[string]string{fmt.Sprint(i): "on"}
		o.record(fmt.Sprint(i), false, nil, session)
		o.record(fmt.Sprint(i), false, session, nil)
	}
	o.record("app", false, map[string]string{"app": "on"}, nil)
	_, read := splitRows(map[string]string{layout.OverridesUser: o.rules()})
	if len(read) != maxRemembered+1 || !read["app"] {
		t.Errorf("%d names, with app: %t", len(read), read["app"])
	}
}
