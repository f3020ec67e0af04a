package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/base/userfolder"
	"repld/internal/operate/aclfile"
	"repld/internal/operate/admin"
)

func initFolder(t *testing.T, cluster string) string {
	dir := filepath.Join(t.TempDir(), cluster)
	_, errOut, code := replctl(t, "init", cluster, "--dir", dir, "a=192.0.2.1", "b=192.0.2.2", "w=192.0.2.3:witness", "--allow-one-copy")
	if code != exitOK {
		t.Fatal(errOut)
	}
	return dir
}

func TestRotateRefusesTheFolderOfAnotherCluster(t *testing.T) {
	t.Parallel()
	api := admin.NewServer(admin.Options{})
	admin.Status.Handle(api, func(context.Context, admin.Scope) (admin.ClusterStatus, error) {
		return admin.ClusterStatus{Cluster: "shop"}, nil
	})
	r := rotation{dir: initFolder(t, "staging"), file: filepath.Join(t.TempDir(), "new.password")}
	r.User, r.Groups = "app", []admin.Group{{Client: admin.NewClientOver("a", handlerTransport{api})}}
	err := newApp(ioStreams{out: io.Discard, err: io.Discard}).rotate(t.Context(), r)
	if _, missing := os.Stat(r.file); admin.CodeOf(err) != admin.CodeRefused || missing == nil {
		t.Errorf("%v; the password file: %v", err, missing)
	}
	r.dir = initFolder(t, "shop")
	if err := checkFolder(t.Context(), r.dir, r.Groups); err != nil {
		t.Error(err)
	}
}

// Release 0.9.0 would obey the line that replctl user adopt has left.
func TestRotateRemovesOrNamesOverriddenLines(t *testing.T) {
	t.Parallel()
	api := admin.NewServer(admin.Options{Active: func() bool { return true }})
	admin.ChangeUsers.Handle(api, func(context.Context, admin.ChangeUsersRequest, func(admin.Event),
	) (admin.ChangeUsersResult, error) {
		app := []string{"app"}
		nodes := []admin.NodeUsers{{Node: "a", Overridden: app}, {Node: "b", Overridden: app}, {Node: "c"}}
		return admin.ChangeUsersResult{Nodes: nodes}, nil
	})
	var removed []string
	remove := func(_ context.Context, req admin.FileUserRequest, _ func(admin.Event),
	) (none admin.FileUserResult, _ error) {
		if req.Node == "b" {
			return none, errors.New("read-only")
		}
		removed = append(removed, req.Node)
		return none, nil
	}
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.Handle(admin.FileUser.Path, admin.FileUser.ResultHandler(admin.Options{}, remove))
	for _, c := range []struct {
		partial bool
		removed []string
		warning string
	}{{true, nil, "on a, b still has"}, {false, []string{"a"}, "on b still has"}} {
		var r rotation
		r.User, r.Partial = "app", c.partial
		r.Groups = []admin.Group{{Client: admin.NewClientOver("a", handlerTransport{mux})}}
		var out strings.Builder
		err := newApp(ioStreams{out: io.Discard, err: &out}).beginRotation(t.Context(), r)
		if err != nil || !slices.Equal(removed, c.removed) || !strings.Contains(out.String(), c.warning) {
			t.Errorf("%+v: removed on %q, %v, %s", c, removed, err, &out)
		}
	}
}

func TestRotationOfOneGroupLeavesTheFolderAlone(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "new.password")
	_, errOut, code := replctl(t, "user", "rotate", "app", "--password-file", file, "--dir", "shop", "--group", "g1")
	if code != exitUsage || !strings.Contains(errOut, "leave out --group") {
		t.Errorf("exit %d, %s", code, errOut)
	}
}

func TestRotateUpdatesTheSavedFolder(t *testing.T) {
	t.Parallel()
	dir := initFolder(t, "shop")
	rotate := func(user, password string) (string, int) {
		file := filepath.Join(t.TempDir(), "new.password")
		if password != "" {
			if err := os.WriteFile(file, []byte(password+"\r\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, errOut, code := replctl(t, "user", "rotate", user, "--password-file", file, "--dir", dir, "--folder-only")
		return errOut, code
	}
	for _, refused := range [][2]string{{"app", ""}, {"app", "a $b"}, {"ap", "new"}, {"../a", "new"}} {
		if out, code := rotate(refused[0], refused[1]); code == exitOK || strings.Contains(out, "updated") {
			t.Errorf("%q: exit %d, %s", refused, code, out)
		}
	}
	for user, files := range map[string]int{"app": 4, "exporter": 5} {
		if out, code := rotate(user, "1+new/="); code != exitOK || strings.Count(out, "updated") != files {
			t.Errorf("%s: exit %d, %s", user, code, out)
		}
		if out, code := rotate(user, "1+new/="); code != exitOK || !strings.Contains(out, "up to date") {
			t.Errorf("%s again: exit %d, %s", user, code, out)
		}
		own := filepath.Join(dir, "users", user)
		f, err := userfolder.Read(own)
		text, _ := os.ReadFile(filepath.Join(own, "password"))
		if err != nil || f.Password != "1+new/=" || f.User != user || string(text) != "1+new/=\n" {
			t.Errorf("%s: %+v, %q, %v", user, f, text, err)
		}
	}
	for _, node := range []string{"a", "b"} {
		acl, err := aclfile.Read(filepath.Join(dir, node, "users.acl"))
		if err != nil || !slices.Equal(acl.Users(), []string{"report"}) {
			t.Errorf("%s: %+v, %v", node, acl, err)
		}
	}
}
