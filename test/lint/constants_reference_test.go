package lint

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/printer"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"repld/test/support/generated"
)

const refusalsIntroduction = `# Promotion refusals

When repld refuses a [promotion or switchover](../operating/promote.md), the command prints each
cause, and its remedy under ~What to do~. The forecasts of ~replctl status~ and ~replctl may-stop~
give reasons from the same list.

With ~-o json~, each entry of ~refusals~ has a ~reason~, a ~fact~ and a ~remedy~. It is
~overridable~ if ~--allow-data-loss~ lifts it. Scripts should read ~reason~, because the texts may
change.

| Reason | Cause | What to do |
|---|---|---|
`

// TestRefusalsReference generates the page from the comments of the reasons.
func TestRefusalsReference(t *testing.T) {
	form := regexp.MustCompile(`^Reason\w+ means that (.+?\.) (.+)$`)
	guide := regexp.MustCompile(`docs/(operating/([\w-]+)\.md)`)
	var rows []string
	for _, path := range []string{"failover/refusal.go", "internal/group/refusal/refusal.go"} {
		for reason, comment := range constantComments(t, path, "Reason") {
			parts := form.FindStringSubmatch(guide.ReplaceAllString(comment, "[$2](../$1)"))
			if parts == nil {
				t.Fatalf(`%s: the comment of %s must read "NAME means that CAUSE. REMEDY."`, path, reason)
			}
			rows = append(rows, tableRow(reason, capitalized(parts[1]), parts[2]))
		}
	}
	checkReference(t, "promotion-refusals.md", refusalsIntroduction, rows)
}

const eventsIntroduction = `# Events

Each node records these kinds of events in its [journal](../operating/monitoring.md#logs-and-events).
~replctl events --kind KIND~ selects them.

The journal is in ~DATA/events/~, with one checksummed line of JSON for each event. It keeps the
newest events in two files of at most 2 MiB, and those of the kinds ~audit~ and ~command~ in two
more each. The node does not wait for these writes, so a power failure can lose the last events.

| Kind | Meaning |
|---|---|
`

// TestEventsReference generates the page from the comments of the kinds.
func TestEventsReference(t *testing.T) {
	var rows []string
	for kind, comment := range constantComments(t, "internal/operate/events/event.go", "Kind") {
		rows = append(rows, tableRow(kind, capitalized(comment)+"."))
	}
	checkReference(t, "events.md", eventsIntroduction, rows)
}

// constantComments returns the comment of each constant of a string type, by its value.
func constantComments(t *testing.T, path, ofType string) map[string]string {
	comments := map[string]string{}
	for n := range ast.Preorder(parseWithComments(t, token.NewFileSet(), path)) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || spec.Type == nil || len(spec.Values) != 1 || !strings.HasSuffix(exprText(spec.Type), ofType) {
			continue
		}
		comment := cmp.Or(spec.Doc, spec.Comment)
		if comment == nil {
			t.Fatalf("%s: %s needs a comment for the manual", path, spec.Names[0])
		}
		comments[stringValue(spec.Values[0])] = unwrapped(comment)
	}
	if len(comments) == 0 {
		t.Fatalf("%s has no constants of type %s", path, ofType)
	}
	return comments
}

// exprText returns the source of an expression. It avoids go/types, which takes seconds to compile.
func exprText(e ast.Expr) string {
	var text strings.Builder
	_ = printer.Fprint(&text, token.NewFileSet(), e) // fails only for nil, which has no text
	return text.String()
}

func parseWithComments(t *testing.T, files *token.FileSet, path string) *ast.File {
	file, err := parser.ParseFile(files, path, source(t, path), parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func unwrapped(comment *ast.CommentGroup) string {
	return strings.Join(strings.Fields(comment.Text()), " ")
}

func capitalized(text string) string { return strings.ToUpper(text[:1]) + text[1:] }

func tableRow(name string, cells ...string) string {
	return fmt.Sprintf("| `%s` | %s |\n", name, strings.Join(cells, " | "))
}

// checkReference checks a page that ends with a sorted table. In introduction, ~ is a backquote.
func checkReference(t *testing.T, name, introduction string, rows []string) {
	t.Helper()
	nameOf := func(row string) string { return strings.Split(row, "`")[1] }
	slices.SortFunc(rows, func(a, b string) int { return cmp.Compare(nameOf(a), nameOf(b)) })
	page := strings.ReplaceAll(introduction, "~", "`") + strings.Join(rows, "")
	generated.Check(t, root+"/docs/reference/"+name, page)
}
