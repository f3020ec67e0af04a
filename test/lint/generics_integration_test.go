//go:build integration

package lint

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestPebbleIsCompiledInKVAlone finds the leak that [TestStateHidesGenericTypes] cannot see: a
// small exported function whose body is inlined into another package, together with its types.
func TestPebbleIsCompiledInKVAlone(t *testing.T) {
	methods := []string{
		"github.com/cockroachdb/pebble/v2/internal/manifest.(*node[",
		"github.com/RaduBerinde/btreemap.(*node[",
	}
	list := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps",
		"-f", "{{if .Module}}{{if .Module.Main}}{{.ImportPath}} {{.Export}}{{end}}{{end}}", "./cmd/repld")
	list.Dir = root
	list.Stderr = os.Stderr
	archives, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	foundInKV := 0
	for line := range strings.Lines(string(archives)) {
		pkg, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		for _, method := range methods {
			switch {
			case !hasCode(t, file, method):
			case pkg == "repld/internal/kv":
				foundInKV++
			case !strings.HasPrefix(pkg, "repld/internal/kv/"):
				t.Errorf("%s compiles %s...: find the function of kv that it inlines with "+
					"go build -gcflags=-m, and mark it //go:noinline", pkg, method)
			}
		}
	}
	if foundInKV != len(methods) {
		t.Errorf("kv contains %d of the methods %q: update the list", foundInKV, methods)
	}
}

// hasCode reports whether an archive defines a function whose name begins with prefix.
func hasCode(t *testing.T, file, prefix string) bool {
	archive, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(archive, []byte(prefix)) {
		return false
	}
	symbols, err := exec.CommandContext(t.Context(), "go", "tool", "nm", file).Output()
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(symbols, []byte(" T "+prefix))
}
