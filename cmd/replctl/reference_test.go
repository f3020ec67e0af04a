package main

import (
	"testing"

	"repld/internal/operate/manpage"
	"repld/test/support/generated"
)

func TestReplctlReference(t *testing.T) {
	root := newRoot(newApp(ioStreams{}))
	list, _, err := root.Find([]string{"backup", "list"}) // it has only the flags of the archive
	if err != nil {
		t.Fatal(err)
	}
	generated.Check(t, "../../docs/reference/replctl.md", manpage.Markdown(root, list.LocalFlags()))
}
