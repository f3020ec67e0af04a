package main

import (
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"repld/internal/operate/config"
	"repld/internal/operate/escape"
	"repld/internal/operate/logpipe"
)

// newLogger returns a logger whose level SIGHUP can change, and the pipe that it writes to: nobody who logs waits for whoever reads w. The caller closes it.
func newLogger(w io.Writer, c config.Log, level *slog.LevelVar) (*slog.Logger, *logpipe.Pipe) {
	level.Set(levelOf(c.Level))
	o := &slog.HandlerOptions{Level: level}
	pipe := logpipe.New(w)
	logger := slog.New(slog.NewTextHandler(pipe, o))
	if c.Format == "json" {
		logger = slog.New(slog.NewJSONHandler(escape.Writer(pipe), o)) // the text handler quotes by itself
	}
	pipe.OnLost(func(lines uint64) { logger.Warn("log lines were dropped because the log's reader is too slow", "lines", lines) })
	return logger, pipe
}

// outliveLogReader keeps the process alive when the reader of standard error is gone: a write to a broken pipe there would end it. Programs that are started (hooks) inherit nothing of it, as they
// would of an ignored signal.
func outliveLogReader() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// levelOf maps the names that the configuration allows.
func levelOf(name string) slog.Level {
	switch name {
	case "debug":
		return slog.LevelDebug
	case "warn":
		return slog.LevelWarn
	case "error":
		return slog.LevelError
	}
	return slog.LevelInfo
}
