package main

import (
	"testing"

	"repld/internal/operate/manpage"
	"repld/test/support/generated"
)

func TestReplctlReference(t *testing.T) {
	generated.Check(t, "../../docs/reference/replctl.md", manpage.Markdown(newRoot(newApp(ioStreams{}))))
}
