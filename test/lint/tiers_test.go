package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func source(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestOnlyTestenvSkips(t *testing.T) {
	skip := regexp.MustCompile(`\b(t|b|f|tb)\.Skip(f|Now)?\(`)
	walk(t, func(path string) {
		text := source(t, path)
		skips := strings.Contains(text, ".Skip") && skip.MatchString(text) // the pattern is slow
		if skips && filepath.Dir(path) != "test/support/testenv" {
			t.Errorf("%s skips a test: use package testenv, which fails in CI", path)
		}
	})
}

func TestFirstTierIsSelfContained(t *testing.T) {
	laterTier := regexp.MustCompile(`^//go:build .*\b(integration|e2e)\b`)
	outside := regexp.MustCompile(
		`\b(exec\.Command|testenv\.(Missing|Program|OptIn)|cluster\.(Processes|InProcess|Initialized))|\trealClocks\(`)
	walk(t, func(path string) {
		text := source(t, path)
		if !strings.HasSuffix(path, "_test.go") || laterTier.MatchString(text) {
			return
		}
		if call := outside.FindString(text); call != "" {
			t.Errorf("%s uses %s: it needs the build tag integration or e2e", path, call)
		}
	})
}
