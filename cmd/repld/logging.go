package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/internal/operate/logpipe"
)

// newLogger returns a logger that follows level, and the pipe that keeps it from
// blocking on w. The caller must close the pipe.
func newLogger(w io.Writer, c config.Log, level *slog.LevelVar) (*slog.Logger, *logpipe.Pipe) {
	o := &slog.HandlerOptions{Level: level}
	pipe := logpipe.New(w)
	logger := slog.New(slog.NewTextHandler(pipe, o))
	if c.Format == "json" {
		// The text handler does its own escaping.
		logger = slog.New(slog.NewJSONHandler(escape.Writer(pipe), o))
	}
	pipe.OnLost(func(lines uint64) {
		logger.Warn("log lines were dropped because the log's reader is too slow", "lines", lines)
	})
	return logger, pipe
}

// catchSIGPIPE keeps the process alive when the reader of standard error is gone. The signal is
// caught rather than ignored, because hooks would inherit an ignored signal.
func catchSIGPIPE() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// isJournalStream reports whether systemd runs this process and reads f for its journal:
// JOURNAL_STREAM names the device and inode of that stream (systemd.exec(5)).
func isJournalStream(f *os.File) bool {
	var st syscall.Stat_t
	return syscall.Fstat(int(f.Fd()), &st) == nil && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", st.Dev, st.Ino)
}
