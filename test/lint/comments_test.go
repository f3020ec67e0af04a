package lint

import (
	"go/parser"
	"go/token"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

// TestCommentWidth limits every line with a comment to 100 columns. A tab counts as four.
func TestCommentWidth(t *testing.T) {
	directive := regexp.MustCompile(`^(//\w+:|/\*)`)
	walk(t, func(path string) {
		text, files := source(t, path), token.NewFileSet()
		file, err := parser.ParseFile(files, path, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(strings.ReplaceAll(text, "\t", "    "), "\n")
		for _, group := range file.Comments {
			for _, comment := range group.List {
				line := files.Position(comment.Pos()).Line
				width := utf8.RuneCountInString(lines[line-1])
				if width > 100 && !directive.MatchString(comment.Text) {
					t.Errorf("%s:%d: the comment ends at column %d", path, line, width)
				}
			}
		}
	})
}
