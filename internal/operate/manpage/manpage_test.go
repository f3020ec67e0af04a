package manpage

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestWrite(t *testing.T) {
	root := &cobra.Command{Use: "prog", Short: "Does things", Version: "1", Run: func(*cobra.Command, []string) {}}
	verb := &cobra.Command{Use: "go NODE", Short: "Go", Example: "  prog go a\n.hidden \\ line", Run: func(*cobra.Command, []string) {}}
	verb.Flags().String("reason", "none", "a `text` for the log")
	root.AddCommand(verb, Command(root))
	var b strings.Builder
	if err := Write(&b, root); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{".TH PROG 8", `prog \- Does things`, ".SS go NODE", ".B \\-\\-reason text\na text for the log (default none)", "\n\\&.hidden \\e line\n"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
	if strings.Contains(b.String(), ".SS man") {
		t.Error("the hidden verb is there")
	}
}
