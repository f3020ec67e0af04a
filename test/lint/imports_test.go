package lint

import (
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// root is the repository's root, relative to this package.
const root = "../.."

// levels orders the layers from the bottom up. A layer imports only layers of lower levels. A
// package belongs to the layer whose directory contains it. Within a layer, Go's ban on import
// cycles is the only rule.
var levels = [][]string{
	{"internal/base", "internal/lua"},
	{"wal", "client"},
	{"snapshot", "failover", "internal/kv", "internal/operate"},
	{"replicate", "internal/collection", "internal/archive"},
	{"internal/redis"},
	{"internal/recovery", "internal/agent"},
	{"internal/group", "internal/migrate", "internal/reshard"},
	{"internal/sharding"},
	{"internal/restore"},
	{"internal/node", "internal/inspect", "test/torture"},
	{"cmd", "server"},
	{"examples"},
}

// layers narrows that order: it lists the layers and single packages that each layer may import.
var layers = map[string][]string{
	"internal/base":       {},
	"client":              {"internal/base/discovery", "internal/base/userfolder"},
	"internal/agent":      {"internal/base", "wal", "internal/redis"},
	"examples":            {"client", "server"},
	"server":              {"client", "internal/base", "internal/operate", "internal/archive", "internal/node"},
	"wal":                 {"internal/base"},
	"snapshot":            {"internal/base", "wal"},
	"failover":            {"internal/base", "wal"},
	"replicate":           {"internal/base", "wal", "snapshot"},
	"internal/kv":         {"internal/base", "wal"},
	"internal/collection": {"internal/base", "internal/kv"},
	"internal/lua":        {},
	"internal/redis":      {"internal/lua", "internal/base", "wal", "internal/kv", "internal/collection"},
	"internal/operate":    {"internal/base", "wal"},
	"internal/archive":    {"internal/base", "wal", "failover", "internal/kv"},
	"internal/group":      {"internal/base", "wal", "snapshot", "failover", "replicate", "internal/kv", "internal/collection", "internal/redis/backend", "internal/redis/glob", "internal/operate", "internal/archive", "internal/recovery"},
	"internal/migrate":    {"internal/base", "wal", "internal/kv", "internal/redis", "internal/operate"},
	"internal/reshard":    {"internal/base", "wal", "internal/kv", "internal/redis", "internal/operate"},
	"internal/sharding":   {"internal/base", "wal", "failover", "replicate", "internal/kv", "internal/redis/backend", "internal/operate", "internal/group"},
	"internal/node":       {"internal/base", "wal", "failover", "replicate", "internal/redis", "internal/operate", "internal/archive", "internal/group", "internal/sharding", "internal/migrate", "internal/reshard", "internal/restore"},
	"internal/recovery": {
		"internal/base", "wal", "snapshot", "failover", "internal/kv", "internal/operate",
		"internal/archive", "internal/redis/glob",
	},
	"internal/restore": {
		"internal/base", "wal", "snapshot", "failover", "internal/kv", "internal/operate",
		"internal/archive", "internal/group", "internal/sharding", "internal/migrate", "internal/reshard/protocol",
		"internal/recovery",
	},
	"internal/inspect": {
		"internal/base", "wal", "snapshot", "failover", "internal/kv", "internal/collection", "internal/redis/glob",
		"internal/operate", "internal/archive", "internal/group", "internal/reshard/protocol",
		"internal/restore/builder", "internal/recovery",
	},
	"test/torture": {"internal/base", "wal", "failover", "internal/kv", "internal/operate"},
	"cmd": {"internal/base", "wal", "snapshot", "failover", "internal/kv", "internal/collection", "internal/redis", "internal/operate", "internal/archive", "internal/group", "internal/node",
		"internal/sharding", "internal/migrate", "internal/reshard", "internal/inspect",
		"internal/restore", "internal/recovery", "internal/agent", "test/torture"},
}

// nonProduct lists the layers that the product must not import.
var nonProduct = []string{"test", "tools", "test/support"}

func layerOf(pkg string) string {
	layer := ""
	for _, name := range append(slices.Collect(maps.Keys(layers)), nonProduct...) {
		if (pkg == name || strings.HasPrefix(pkg, name+"/")) && len(name) > len(layer) {
			layer = name
		}
	}
	return layer
}

func mayImport(layer, pkg string) bool {
	to := layerOf(pkg)
	return to == layer || slices.Contains(layers[layer], to) || slices.Contains(layers[layer], pkg)
}

// TestLayersPointDown checks that layers grants no exception to the order of levels.
func TestLayersPointDown(t *testing.T) {
	level := func(pkg string) int {
		return slices.IndexFunc(levels, func(names []string) bool { return slices.Contains(names, layerOf(pkg)) })
	}
	for layer, imports := range layers {
		for _, pkg := range imports {
			if level(pkg) < 0 || level(pkg) >= level(layer) {
				t.Errorf("%s may import %s, which is not on a lower level", layer, pkg)
			}
		}
	}
}

// TestImportDirection enforces the import rules in layers. Every package must belong to a layer.
func TestImportDirection(t *testing.T) {
	eachFile(t, func(path, pkg string, imports []string) {
		layer := layerOf(pkg)
		if layer == "" {
			t.Errorf("%s: package %s is in no layer: move it, or add a layer", path, pkg)
		}
		if slices.Contains(nonProduct, layer) || strings.HasSuffix(path, "_test.go") {
			return
		}
		for _, imp := range imports {
			inner, ours := strings.CutPrefix(imp, "repld/")
			if layer == "test/torture" && layerOf(inner) == "test/support" {
				continue // the torture is a test tool
			}
			if ours && !mayImport(layer, inner) {
				t.Errorf("%s: package %s must not import %s", path, pkg, inner)
			}
			if inner == "internal/operate/config" && layer != "cmd" && layer != "server" &&
				pkg != "internal/node/daemon" && pkg != "internal/restore" {
				t.Errorf("%s: settings are read by the commands and the daemon, which hand on options", path)
			}
		}
	})
}

// TestPureCore checks that the core state machines use no clocks, files or sockets.
func TestPureCore(t *testing.T) {
	pure := map[string]bool{
		"failover/machine.go": true, "failover/rule.go": true, "failover/decide.go": true,
		"failover/detect.go": true, "failover/votes.go": true, "failover/detect_events.go": true, "failover/lease.go": true, "failover/takeover.go": true,
		"replicate/progress.go": true, "replicate/commit.go": true, "wal/decide.go": true,
		"internal/group/promoteplan/plan.go": true, "internal/group/promoteplan/archive.go": true,
		"internal/redis/redisdir/decide.go": true, "internal/redis/redisdir/decide_owner.go": true,
		"internal/base/discovery/choose.go":          true,
		"internal/redis/ending/reason.go":            true,
		"internal/group/standbylease/rule/ledger.go": true,
		"internal/group/standbylease/rule/stream.go": true,
		"internal/group/restore/rules/decide.go":     true, "internal/group/restore/rules/ledger.go": true,
	}
	forbidden := []string{"os", "net", "time", "sync", "context", "github.com/cockroachdb/pebble/v2/vfs"}
	eachFile(t, func(path, pkg string, imports []string) {
		if !pure[path] {
			return
		}
		delete(pure, path)
		for _, imp := range imports {
			if slices.Contains(forbidden, imp) {
				t.Errorf("%s is part of the pure core and must not import %s", path, imp)
			}
		}
	})
	for path := range pure {
		t.Errorf("%s is listed as part of the pure core but does not exist: update the list", path)
	}
}

// TestCrashableDisks checks that tests use crashmem, which is safe to clone while in use.
func TestCrashableDisks(t *testing.T) {
	walk(t, func(path string) {
		text, err := os.ReadFile(filepath.Join(root, path))
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(text), "vfs."+"NewCrashableMem(") && filepath.Dir(path) != "test/support/crashmem" {
			t.Errorf("%s: take crashmem.New, or the test hangs now and then", path)
		}
	})
}

// TestOnePackageComment checks that each package has one package comment, in doc.go or in a
// command's only file.
func TestOnePackageComment(t *testing.T) {
	comments := map[string][]string{}
	packages := map[string]bool{}
	fset := token.NewFileSet()
	walk(t, func(path string) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		f, err := parser.ParseFile(fset, filepath.Join(root, path), nil, parser.ParseComments|parser.PackageClauseOnly)
		if err != nil {
			t.Fatalf("parse %s: %v", path, err)
		}
		dir := filepath.Dir(path)
		packages[dir] = true
		if f.Doc != nil {
			comments[dir] = append(comments[dir], path)
		}
	})
	for dir := range packages {
		if len(comments[dir]) != 1 {
			t.Errorf("package %s has %d package comments %v, want 1", dir, len(comments[dir]), comments[dir])
		}
	}
}

func eachFile(t *testing.T, fn func(path, pkg string, imports []string)) {
	t.Helper()
	fset := token.NewFileSet()
	walk(t, func(path string) {
		f, err := parser.ParseFile(fset, filepath.Join(root, path), nil, parser.ImportsOnly)
		if err != nil {
			t.Fatalf("parse %s: %v", path, err)
		}
		var imports []string
		for _, i := range f.Imports {
			p, err := strconv.Unquote(i.Path.Value)
			if err != nil {
				t.Fatalf("%s: import %s: %v", path, i.Path.Value, err)
			}
			imports = append(imports, p)
		}
		fn(path, filepath.ToSlash(filepath.Dir(path)), imports)
	})
}

func walk(t *testing.T, fn func(path string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") || d.Name() == "bin") && path != root {
			return filepath.SkipDir
		}
		if rel, _ := filepath.Rel(root, path); strings.HasSuffix(rel, ".go") {
			fn(filepath.ToSlash(rel))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
