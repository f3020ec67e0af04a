package main

import (
	"strings"
	"testing"

	"repld/internal/operate/admin"
)

func TestEventAttributesHaveNoControlCharacters(t *testing.T) {
	got := attrsText(map[string]any{"client": "a\x1b[2J\r", "user": "b"})
	if want := `  client="a\x1b[2J\r"  user=b`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHistoryShowsTheLostRange(t *testing.T) {
	for want, epoch := range map[string]admin.Epoch{
		" 6-9 ": {LostFrom: 6, LostTo: 9},
		" 6-? ": {LostFrom: 6},
	} {
		var out strings.Builder
		if historyTable(&out, []admin.Epoch{epoch}); !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}
