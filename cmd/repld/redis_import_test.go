package main

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

// R35
func TestImportLogsTimeLeft(t *testing.T) {
	var out strings.Builder
	began := time.Now().Add(-time.Hour)
	p := importProgress{log: slog.New(slog.NewTextHandler(&out, nil)), began: began, logged: began}
	p.report(25, 100)
	if !strings.Contains(out.String(), "bytes=25 of=100 left=3h") {
		t.Errorf("the log has %q", out.String())
	}
}
