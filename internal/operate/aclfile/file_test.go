package aclfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSaveKeepsLinkModeAndOtherLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.acl")
	link := filepath.Join(t.TempDir(), "link")
	const kept = "# user a\r\nuser ab on\r\n"
	must(t, os.WriteFile(path, []byte("\ufeffuser a on >secret\r\n"+kept+" user b on"), 0o600))
	must(t, os.Chmod(path, 0o700))
	must(t, os.Symlink(path, link))
	f, err := Read(link)
	must(t, err)
	f.Remove("a")
	if !f.Disable("b") || f.Disable("b") {
		t.Error("b is not disabled exactly once")
	}
	must(t, f.CheckSave())
	must(t, f.Save())

	f, err = Read(path)
	must(t, err)
	if got := fmt.Sprint(f.Users(), f.Disabled()); got != "[ab] [b]" {
		t.Errorf("the users and the disabled ones are %s", got)
	}
	if text := f.Text(); !strings.Contains(text, kept) || strings.Contains(text, "secret") {
		t.Errorf("the file is %q", text)
	}
	info, err := os.Stat(path)
	must(t, err)
	if all, _ := os.ReadDir(filepath.Dir(path)); len(all) != 1 || info.Mode() != 0o700 {
		t.Errorf("the directory has %v, and the mode is %v", all, info.Mode())
	}
}

func TestReadOnlyFileIsNotReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.acl")
	must(t, os.WriteFile(path, []byte("user a on\n"), 0o400))
	f, err := Read(path)
	must(t, err)
	if f.CheckSave() == nil || f.Save() == nil {
		t.Error("no error")
	}
}
