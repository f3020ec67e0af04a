package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestStateHidesGenericTypes keeps the build short. Go compiles the methods of a generic type again
// in each package that can reach the type, even through an unexported field or the signature of an
// unexported method. One such path from package kv compiles Pebble's generic types in every package
// that uses kv.
func TestStateHidesGenericTypes(t *testing.T) {
	graph := typeGraph{}
	walk(t, func(file string) {
		if strings.HasPrefix(file, "internal/kv/") && !strings.HasSuffix(file, "_test.go") {
			graph.add(t, "repld/"+file, source(t, file))
		}
	})
	if len(graph[symbol{"repld/internal/kv", "Store"}]) == 0 {
		t.Fatal("kv.Store was not found: update this test")
	}

	// A package below kv may export Pebble's types, unless a package outside kv imports it.
	exposed := map[string]bool{}
	eachFile(t, func(_, pkg string, imports []string) {
		if !strings.HasPrefix(pkg+"/", "internal/kv/") {
			for _, imported := range imports {
				exposed[imported] = true
			}
		}
	})
	for _, leak := range graph.leaks(exposed) {
		t.Errorf("%s\nkeep the value in a field of type any and read it with a function, "+
			"as kv.engineOf does, or turn the method into a function", leak)
	}
}

func TestLeaksAreReportedWithTheirPath(t *testing.T) {
	graph := typeGraph{}
	graph.add(t, "repld/kv/store.go", `package kv
		import (
			"github.com/cockroachdb/pebble/v2"
			"github.com/cockroachdb/pebble/v2/vfs"
			"repld/kv/ranges"
		)
		type Store struct { fs vfs.FS; engine any; readers []*reader }
		type reader struct { s *Store }
		type engine struct { db *pebble.DB }
		func (r *reader) source() pebble.Reader { return nil }
		func engineOf(s *Store) *engine { return s.engine.(*engine) }
		func Compact(s *Store) { var _ *pebble.DB = engineOf(s).db }
		func Empty() map[string]ranges.Set { return nil }`)
	graph.add(t, "repld/kv/ranges/set.go", `package ranges
		import tree "github.com/RaduBerinde/btreemap"
		type Set struct { *tree.BTreeMap[string, int] }
		type Unused struct { t *tree.BTreeMap[int, int] }`)

	got := graph.leaks(map[string]bool{"repld/kv": true})
	want := []string{
		"kv.Empty -> ranges.Set -> btreemap.BTreeMap",
		"kv.Store.readers -> kv.reader.source() -> pebble.Reader",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the leaks %q, want %q", got, want)
	}
}

// symbol is a name that a package declares.
type symbol struct{ pkg, name string }

func (s symbol) String() string { return packageName(s.pkg) + "." + s.name }

func packageName(importPath string) string { return path.Base(strings.TrimSuffix(importPath, "/v2")) }

// isCostly reports whether s is, or may lead to, a generic type with many methods. Pebble's file
// system has none.
func (s symbol) isCostly() bool {
	const pebble = "github.com/cockroachdb/pebble/v2"
	if strings.HasPrefix(s.pkg, pebble) {
		return !strings.HasPrefix(s.pkg, pebble+"/vfs")
	}
	return s.pkg == "github.com/RaduBerinde/btreemap" || s.pkg == "repld/internal/base/lru" ||
		s == symbol{"sync", "Map"}
}

// typeGraph has the symbols that each declaration mentions outside of function bodies. A method
// counts as a part of its receiver. The graph is built from syntax alone, because checking the
// types of Pebble would take seconds.
type typeGraph map[symbol][]mention

type mention struct {
	member string // ".field", ".method()" or empty
	target symbol
}

// add adds the declarations of a file, whose name begins with its import path.
func (g typeGraph) add(t *testing.T, name, text string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	scope := fileScope{pkg: path.Dir(name), imports: map[string]string{}}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // The parser has checked it.
		if spec.Name != nil {
			scope.imports[spec.Name.Name] = imported
		} else {
			scope.imports[packageName(imported)] = imported
		}
	}
	declare := func(name, member string, node ast.Node) {
		from := symbol{scope.pkg, name}
		g[from] = append(g[from], scope.mentions(member, node)...)
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch d := node.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil {
				declare(d.Name.Name, "", d.Type)
			} else {
				receiver := scope.mentions("", d.Recv)[0].target
				declare(receiver.name, "."+d.Name.Name+"()", d.Type)
			}
		case *ast.TypeSpec:
			declare(d.Name.Name, "", d.Type)
		case *ast.ValueSpec:
			for _, name := range d.Names {
				if d.Type != nil {
					declare(name.Name, "", d.Type)
					continue
				}
				for _, value := range d.Values {
					declare(name.Name, "", value)
				}
			}
		case *ast.GenDecl:
			return d.Tok != token.CONST
		default:
			return true
		}
		return false
	})
}

// leaks returns a shortest path from an exported symbol of the given packages to each mention of a
// costly symbol, in sorted order.
func (g typeGraph) leaks(packages map[string]bool) []string {
	paths := map[symbol]string{}
	var queue []symbol
	byName := func(a, b symbol) int { return strings.Compare(a.String(), b.String()) }
	for _, s := range slices.SortedFunc(maps.Keys(g), byName) {
		if packages[s.pkg] && token.IsExported(s.name) {
			paths[s] = s.String()
			queue = append(queue, s)
		}
	}
	var leaks []string
	for ; len(queue) > 0; queue = queue[1:] {
		for _, m := range g[queue[0]] {
			route := paths[queue[0]] + m.member + " -> " + m.target.String()
			if m.target.isCostly() {
				leaks = append(leaks, route)
			} else if paths[m.target] == "" {
				paths[m.target] = route
				queue = append(queue, m.target)
			}
		}
	}
	slices.Sort(leaks)
	return slices.Compact(leaks)
}

// fileScope resolves the names in one file.
type fileScope struct {
	pkg     string
	imports map[string]string // import paths by name
}

// mentions returns the symbols in node. Without a member, each gets the field that it stands in.
func (s fileScope) mentions(member string, node ast.Node) (all []mention) {
	ast.Inspect(node, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.BlockStmt:
			return false
		case *ast.Field:
			field := member
			if field == "" && len(n.Names) > 0 {
				field = "." + n.Names[0].Name
			}
			all = append(all, s.mentions(field, n.Type)...)
			return false
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && s.imports[x.Name] != "" {
				all = append(all, mention{member, symbol{s.imports[x.Name], n.Sel.Name}})
				return false
			}
		case *ast.Ident:
			all = append(all, mention{member, symbol{s.pkg, n.Name}})
		}
		return true
	})
	return all
}
