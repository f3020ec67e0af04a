package rdbconv

import (
	"bytes"
	"testing"
	"time"
)

// The value that a conditional SET compares with is data, even if it looks like an option.
func TestTranslateKeepsComparedValue(t *testing.T) {
	for line, want := range map[string]string{
		"SET k v IFEQ px KEEPTTL":     "SET k v IFEQ px KEEPTTL",
		"SET k v IFNE expire KEEPTTL": "SET k v IFNE expire KEEPTTL",
		"SET k v IFEQ ex PX 5":        "SET k v IFEQ ex pxat 1005",
	} {
		args := Translate(bytes.Fields([]byte(line)), time.UnixMilli(1000))
		if got := string(bytes.Join(args, []byte(" "))); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
