package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestPermissionRules(t *testing.T) {
	for rules, valid := range map[string]bool{
		"resetkeys resetchannels -@all ~a +get +client|id allcommands off": true,
		"RESET on ~a": false, "resetpass": false, "nopass": false, "~* ~a": false, "secret": false,
	} {
		if _, err := permissionRules(rules); (err == nil) != valid {
			t.Errorf("%s: %v", rules, err)
		}
	}
}

func TestReadUserFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users")
	for text, want := range map[string]string{
		exportHeader + "\n":                           "",
		"user x on sanitize-payload >p ~* &* +@all\n": "",
		"user x off\nuser x on >sekrit\n":             "line 2: user x is defined twice",
		"# a comment\n":                               "defines no users",
		"\nuser x on sekrit ~*\n":                     "line 2: rule 2: unknown rule",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := readUserFile(path)
		if (err == nil) != (want == "") || err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "sekrit")) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// An active of release 0.9.0 lists that row, and would let --prune delete it.
func TestOverridesRowIsNoUser(t *testing.T) {
	api := admin.NewServer(admin.Options{Active: func() bool { return true }})
	admin.ListUsers.Handle(api, func(context.Context, admin.None, func(admin.Event)) (admin.UsersResult, error) {
		return admin.UsersResult{Users: []admin.User{{Name: "repld:overrides", Rules: "off ~app"}}}, nil
	})
	path := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(path, []byte("user app on\nuser repld:overrides off ~app\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	changes, err := readUserFile(path)
	if err == nil {
		groups := []admin.Group{{Client: admin.NewClientOver("a", handlerTransport{api})}}
		changes, err = withOthersDeleted(t.Context(), groups, changes)
	}
	if err != nil || len(changes) != 1 || changes[0].Name != "app" {
		t.Errorf("%+v, %v", changes, err)
	}
}

// R43: a new group shares the ACL file, in which report still has its line.
func TestRemovalOfAFileUserReachesOtherGroups(t *testing.T) {
	group := func(users admin.UsersResult) admin.Group {
		api := admin.NewServer(admin.Options{Active: func() bool { return true }})
		admin.ListUsers.Handle(api, func(context.Context, admin.None, func(admin.Event)) (admin.UsersResult, error) {
			return users, nil
		})
		return admin.Group{Client: admin.NewClientOver("a", handlerTransport{api})}
	}
	app := []admin.User{{Name: "app", Rules: "on"}}
	old := group(admin.UsersResult{Users: app, Overridden: []string{"app", "report"}})
	added := group(admin.UsersResult{Users: app, InFile: []string{"report"}})
	if l, err := listUsers(t.Context(), []admin.Group{old, added}); err != nil || len(l.Differing) != 1 {
		t.Errorf("the groups differ in %q: %v", l.Differing, err)
	}
	l, _ := listUsers(t.Context(), []admin.Group{old})
	path := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(path, l.exportText(), 0o600); err != nil {
		t.Fatal(err)
	}
	changes, err := readUserFile(path)
	if err != nil || len(changes) != 2 || changes[0].Delete || !changes[1].Delete || changes[1].Name != "report" {
		t.Errorf("%+v, %v", changes, err)
	}
}

// R43: a silent node goes on obeying its line, so a later rotation would not reach it.
func TestAdoptBesideASilentNodeIsDegraded(t *testing.T) {
	for want, silent := range map[int][]string{exitOK: nil, exitDegraded: {"c"}} {
		api := admin.NewServer(admin.Options{Active: func() bool { return true }})
		change := func(context.Context, admin.ChangeUsersRequest, func(admin.Event)) (admin.ChangeUsersResult, error) {
			return admin.ChangeUsersResult{Changed: []string{"app"}, Silent: silent}, nil
		}
		admin.ChangeUsers.Handle(api, change)
		groups := []admin.Group{{Client: admin.NewClientOver("a", handlerTransport{api})}}
		var out strings.Builder
		a := &app{format: formatTable}
		a.out = &out
		err := a.changeUsers(t.Context(), groups, "adopted", admin.UserChange{Name: "app", FromFile: true})
		if exitCodeOf(err) != want || strings.Contains(out.String(), "node c did not answer") != (silent != nil) {
			t.Errorf("silent %q: exit code %d after %q", silent, exitCodeOf(err), &out)
		}
	}
}

// R43: on release 0.9.0, a new password in the line of an adopted user has revoked the stored one.
func TestExportRefusesAHiddenUser(t *testing.T) {
	l := userListing{Users: []listedUser{{Name: "app"}}, InFile: []string{"app", "exporter"}}
	if err := l.checkExport(); err == nil || !strings.HasSuffix(err.Error(), "replctl user adopt app") {
		t.Errorf("got %v", err)
	}
	l.InFile = l.InFile[1:] // as after that command
	if err := l.checkExport(); err != nil {
		t.Error(err)
	}
}
