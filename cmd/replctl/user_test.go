package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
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
