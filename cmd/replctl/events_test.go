package main

import "testing"

func TestEventAttributesHaveNoControlCharacters(t *testing.T) {
	got := attrsText(map[string]any{"client": "a\x1b[2J\r", "user": "b"})
	if want := `  client="a\x1b[2J\r"  user=b`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
