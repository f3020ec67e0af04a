package mutants

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
)

// selector is the environment variable that enables one mutant of a combined build.
const selector = "REPLD_MUTANT"

// Combine makes the mutants share one build, in which each is enabled at run time. The technique is
// known as mutant schemata. A mutant that is not within one function body is still built alone.
// Call Combine before Test.
func (b *Runner) Combine(list []Mutant) (err error) {
	byFile := map[string][]Mutant{}
	for _, m := range list {
		byFile[m.File] = append(byFile[m.File], m)
	}
	b.combined = map[string]bool{}
	sources := map[string][]byte{}
	for file, list := range byFile {
		if sources[file], err = b.combineFile(file, list); err != nil {
			return err
		}
	}
	b.combinedOverlay, err = b.overlay("combined", sources)
	return err
}

// combineFile returns the source of a file in which each mutated function begins with a branch to
// a mutated copy of its body.
func (b *Runner) combineFile(file string, list []Mutant) ([]byte, error) {
	src, err := os.ReadFile(filepath.Join(b.Root, file))
	if err != nil {
		return nil, err
	}
	syntax, err := parser.ParseFile(token.NewFileSet(), file, src, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	type insertion struct {
		at   token.Pos
		text string
	}
	var insertions []insertion
	for _, m := range list {
		changed, err := m.Apply(b.Root)
		if err != nil {
			continue // Test reports it
		}
		fn, call := mutatedBody(syntax, src, changed)
		if fn == nil {
			continue
		}
		b.combined[m.Name] = true
		enabled := fmt.Sprintf("mutant%x", m.Name)
		insertions = append(insertions,
			insertion{fn.Body.Lbrace + 1, fmt.Sprintf("if %s { %s };", enabled, call)},
			insertion{syntax.FileEnd, fmt.Sprintf("\nvar %s = mutantOS.Getenv(%q) == %q\n",
				enabled, selector, m.Name)})
	}
	if len(insertions) > 0 {
		insertions = append(insertions, insertion{syntax.Name.End(), `; import mutantOS "os"`})
	}
	slices.SortStableFunc(insertions, func(x, y insertion) int { return cmp.Compare(y.at, x.at) })
	for _, in := range insertions {
		src = slices.Insert(src, int(in.at-syntax.FileStart), []byte(in.text)...)
	}
	return src, nil
}

// mutatedBody returns the function whose body is the only difference between src and changed, and
// statements that run the changed body and return. It returns nil if there is no such function.
func mutatedBody(syntax *ast.File, src, changed []byte) (*ast.FuncDecl, string) {
	offset := func(p token.Pos) int { return int(p - syntax.FileStart) }
	for _, decl := range syntax.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Body == nil {
			continue
		}
		body, sameBefore := bytes.CutPrefix(changed, src[:offset(fn.Body.Pos())])
		body, sameAfter := bytes.CutSuffix(body, src[offset(fn.Body.End()):])
		// recover has no effect in a nested call.
		if !sameBefore || !sameAfter || bytes.Contains(body, []byte("recover()")) {
			continue
		}
		results := src[offset(fn.Type.Params.End()):offset(fn.Body.Pos())]
		call := fmt.Sprintf("func()%s%s()", results, body)
		switch _, err := parser.ParseExpr(call); {
		case err != nil: // the mutant adds a declaration
			return nil, ""
		case fn.Type.Results == nil:
			return fn, call + "; return"
		default:
			return fn, "return " + call
		}
	}
	return nil, ""
}
