package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"strings"
	"testing"
)

const jobsIntroduction = `# Background jobs

The active runs these [jobs](../operating/latency.md#background-jobs) in turns with the writes of
clients, which normally get three quarters of the time. It delays each write by up to a second while
one of these conditions holds:

- A backlog has grown by more than about 100,000 items since its job fell behind.
- Garbage exceeds a quarter of the size limit, and at least 4 MiB.
- Clients add data faster than ~byte-count~ measures it.
- ~repld_state_l0_sublevels~ is above 24, or above 12 under more than 4 MiB/s of writes.

A job raises the [alarm](alarms.md) ~background~ if its backlog is older than the time in the table,
if it has been failing for a minute, or if it has skipped a key that it cannot process. It tries
such a key again at least once a minute. In the metrics, the label ~task~ names the job.

| Job | Work | Alarm after |
|---|---|---|
`

// TestJobsReference generates the page from the literals of the jobs and the comments above them.
func TestJobsReference(t *testing.T) {
	var rows []string
	walk(t, func(path string) {
		if !strings.HasSuffix(path, "_test.go") && strings.Contains(source(t, path), "background.Job{") {
			rows = append(rows, jobRows(t, path)...)
		}
	})
	checkReference(t, "background-jobs.md", jobsIntroduction, rows)
}

func jobRows(t *testing.T, path string) (rows []string) {
	files := token.NewFileSet()
	file := parseWithComments(t, files, path)
	commentAbove := map[int]string{}
	for _, comment := range file.Comments {
		commentAbove[files.Position(comment.End()).Line+1] = unwrapped(comment)
	}
	duration := regexp.MustCompile(`^(\d+ \* )?time\.(Minute|Hour)$`)
	inWords := strings.NewReplacer("* time.Minute", "min", "* time.Hour", "h", "time.Minute", "1 min", "time.Hour", "1 h")
	for n := range ast.Preorder(file) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok || fieldValue(file, literal, "AlarmAfter") == nil {
			continue
		}
		at := files.Position(literal.Pos())
		name := stringValue(fieldValue(file, literal, "Name"))
		after := exprText(fieldValue(file, literal, "AlarmAfter"))
		if name == "" || commentAbove[at.Line] == "" || !duration.MatchString(after) {
			t.Fatalf("%s: a job needs a comment, a constant name, and a time in minutes or hours", at)
		}
		rows = append(rows, tableRow(name, commentAbove[at.Line], inWords.Replace(after)))
	}
	return rows
}

// fieldValue returns the value of a field of literal, or nil. It resolves the constants of file.
func fieldValue(file *ast.File, literal *ast.CompositeLit, name string) ast.Expr {
	for _, element := range literal.Elts {
		field, ok := element.(*ast.KeyValueExpr)
		if !ok || exprText(field.Key) != name {
			continue
		}
		for n := range ast.Preorder(file) {
			spec, ok := n.(*ast.ValueSpec)
			if ok && len(spec.Values) == 1 && spec.Names[0].Name == exprText(field.Value) {
				return spec.Values[0]
			}
		}
		return field.Value
	}
	return nil
}
