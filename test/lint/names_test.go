package lint

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// A doc link, as opposed to the syntax of a command, has a dot or letters of both cases.
	docLink      = regexp.MustCompile(`(?:^|[\s(])\[\*?(\w+(?:\.\w+){1,2}|[A-Z]\w*[a-z]\w*|[a-z]\w*[A-Z]\w*)\](?:$|[\s.,;:)'])`)
	dottedName   = regexp.MustCompile(`(?:^|[\s(])([A-Za-z]\w*\.[A-Z]\w*(?:\.\w+)?)`)
	camelCase    = regexp.MustCompile(`\b[A-Za-z][a-z0-9]+[A-Z][a-z]\w*`)
	majorVersion = regexp.MustCompile(`/v\d+$`)
)

// outsideNames are words in camel case that only comments use. They belong to other software.
var outsideNames = strings.Fields(`ClientHello DevTools FailoverClient GitHub LogValuer MurmurHash64A NetworkTransport
	RedisClusterClientOpt SinkAdapter TextMarshaler TextUnmarshaler parseExtendedStringArgumentsOrReply`)

// TestCommentsNameWhatExists checks that every doc link resolves, and that a comment names no
// identifier that was renamed or removed.
func TestCommentsNameWhatExists(t *testing.T) {
	x := newIndex(t)
	for _, c := range x.comments {
		for _, m := range docLink.FindAllStringSubmatch(c.text, -1) {
			if ok, ours := x.resolve(c.dir, m[1]); !ok && (ours || !x.imported[strings.Split(m[1], ".")[0]]) {
				t.Errorf("%s: the link [%s] does not resolve", c.at, m[1])
			}
		}
		for _, m := range dottedName.FindAllStringSubmatch(c.text, -1) {
			if ok, ours := x.resolve(c.dir, m[1]); !ok && ours {
				t.Errorf("%s: %s does not exist", c.at, m[1])
			}
		}
		for _, word := range camelCase.FindAllString(c.text, -1) {
			if !x.words[word] && !x.words[strings.TrimSuffix(word, "s")] && !slices.Contains(outsideNames, word) {
				t.Errorf("%s: %s does not exist", c.at, word)
			}
		}
	}
}

// index holds the names and the comments of the repository's Go files.
type index struct {
	declared map[string]map[string]bool // "Name" and "Type.Member", by directory
	open     map[string]bool            // "directory/Type" if it has members of another type
	dirs     map[string][]string        // by package name
	imported map[string]bool            // names of outside packages
	words    map[string]bool            // identifiers, and words in string literals
	comments []commentLine
}

type commentLine struct {
	dir, text string
	at        token.Position
}

func newIndex(t *testing.T) *index {
	x := &index{
		declared: map[string]map[string]bool{},
		open:     map[string]bool{},
		dirs:     map[string][]string{},
		imported: map[string]bool{},
		words:    map[string]bool{},
	}
	files := token.NewFileSet()
	walk(t, func(path string) {
		file, err := parser.ParseFile(files, path, source(t, path), parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		dir := filepath.Dir(path)
		if x.declared[dir] == nil {
			x.declared[dir] = map[string]bool{}
			x.dirs[filepath.Base(dir)] = append(x.dirs[filepath.Base(dir)], dir)
		}
		for _, decl := range file.Decls {
			x.addDeclaration(dir, decl)
		}
		ast.Inspect(file, x.addWords)
		for _, group := range file.Comments {
			for _, c := range group.List {
				if text, ok := strings.CutPrefix(c.Text, "//"); ok {
					x.comments = append(x.comments, commentLine{dir, text, files.Position(c.Pos())})
				}
			}
		}
	})
	return x
}

func (x *index) addWords(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.Ident:
		x.words[n.Name] = true
	case *ast.BasicLit:
		for _, word := range camelCase.FindAllString(n.Value, -1) {
			x.words[word] = true
		}
	}
	return true
}

func (x *index) addDeclaration(dir string, decl ast.Decl) {
	switch d := decl.(type) {
	case *ast.FuncDecl:
		name := d.Name.Name
		if d.Recv != nil {
			name = typeName(d.Recv.List[0].Type) + "." + name
		}
		x.declared[dir][name] = true
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch s := spec.(type) {
			case *ast.ImportSpec:
				path := majorVersion.ReplaceAllString(strings.Trim(s.Path.Value, `"`), "")
				if !strings.HasPrefix(path, "repld/") {
					x.imported[filepath.Base(path)] = true
				}
			case *ast.ValueSpec:
				for _, name := range s.Names {
					x.declared[dir][name.Name] = true
					x.open[dir+"/"+name.Name] = true
				}
			case *ast.TypeSpec:
				x.addType(dir, s)
			}
		}
	}
}

func (x *index) addType(dir string, s *ast.TypeSpec) {
	name := s.Name.Name
	x.declared[dir][name] = true
	var members []*ast.Field
	switch t := s.Type.(type) {
	case *ast.StructType:
		members = t.Fields.List
	case *ast.InterfaceType:
		members = t.Methods.List
	default:
		x.open[dir+"/"+name] = s.Assign.IsValid()
	}
	for _, member := range members {
		if len(member.Names) == 0 {
			x.open[dir+"/"+name] = true
		}
		for _, id := range member.Names {
			x.declared[dir][name+"."+id.Name] = true
		}
	}
}

func typeName(e ast.Expr) (name string) {
	ast.Inspect(e, func(n ast.Node) bool {
		if id, ok := n.(*ast.Ident); ok && name == "" {
			name = id.Name
		}
		return name == ""
	})
	return name
}

// resolve reports whether a name that a comment in dir uses is declared. ours is false if its first
// part names nothing in dir and no package that only this repository has.
func (x *index) resolve(dir, name string) (ok, ours bool) {
	first, rest, dotted := strings.Cut(name, ".")
	ok = x.declares(dir, name) || dotted && slices.ContainsFunc(x.dirs[first], func(dir string) bool {
		return x.declares(dir, rest)
	})
	// A lower-case name in dir may also be that of a variable.
	return ok, !x.imported[first] && (x.declared[dir][first] && token.IsExported(first) || len(x.dirs[first]) > 0)
}

// declares reports whether dir declares name. A member that may be promoted from an embedded type
// only has to exist somewhere.
func (x *index) declares(dir, name string) bool {
	parts := strings.Split(name, ".")
	if len(parts) == 1 {
		return x.declared[dir][name]
	}
	return x.declared[dir][parts[0]+"."+parts[1]] || x.open[dir+"/"+parts[0]] && x.words[parts[1]]
}
