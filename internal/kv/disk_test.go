package kv

import (
	"bytes"
	"errors"
	"log/slog"
	"path"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"repld/wal"
)

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	sync.Mutex
	bytes.Buffer
}

func (p *logBuffer) Write(b []byte) (int, error) {
	p.Lock()
	defer p.Unlock()
	return p.Buffer.Write(b)
}

func (p *logBuffer) count(text string) int {
	p.Lock()
	defer p.Unlock()
	return strings.Count(p.String(), text)
}

// A checkpoint on another file system is copied. The copy may take any time, and fails the state
// only if it stops making progress (R12).
func TestCheckpointAcrossFileSystems(t *testing.T) {
	t.Parallel()
	for _, stuck := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const limit = time.Second
			slow := errorfs.InjectorFunc(func(op errorfs.Op) error {
				switch {
				case op.Kind == errorfs.OpLink:
					return syscall.EXDEV
				case !strings.HasPrefix(op.Path, "elsewhere/"):
				case op.Kind == errorfs.OpFileWrite && stuck:
					time.Sleep(20 * limit)
				case op.Kind == errorfs.OpFileWrite:
					time.Sleep(2 * limit)
				}
				return nil
			})
			var log logBuffer
			fatal := make(chan error, 1)
			s := openTest(t, Options{FS: errorfs.Wrap(vfs.NewMem(), slow), StallLimit: limit, OnFatal: func(err error) { fatal <- err }, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			c := &frameBuilder{t: t}
			if err := s.Apply([]*wal.Frame{c.frame(wal.KindEffects, encode(set("\x01key", "\x01\x00value")))}); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			_, err := s.Checkpoint("elsewhere/copy")
			if stuck {
				if failed := <-fatal; !errors.Is(failed, ErrStalled) {
					t.Errorf("nothing is written: %v, %v", err, failed)
				}
				return
			}
			if err != nil || s.Err() != nil || time.Since(began) <= 4*limit {
				t.Errorf("after %s: %v, %v", time.Since(began), err, s.Err())
			}
			if log.count("on another file system") != 1 {
				t.Errorf("it is not said once that files are copied: %s", log.String())
			}
		})
	}
}

// A disk that is slow, but within the stall limit, causes a warning.
func TestSlowDiskIsLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := errorfs.InjectorFunc(func(op errorfs.Op) error {
			if (op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData) && path.Ext(op.Path) == ".sst" {
				time.Sleep(4 * time.Second)
			}
			return nil
		})
		var log logBuffer
		s := openTest(t, Options{FS: errorfs.Wrap(vfs.NewMem(), slow), StallLimit: 5 * time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		c := &frameBuilder{t: t}
		if err := s.Apply([]*wal.Frame{c.frame(wal.KindEffects, encode(set("\x01key", "\x01\x00value")))}); err != nil {
			t.Fatal(err)
		}
		if err := s.Flush(); err != nil {
			t.Fatal(err)
		}
		if log.count("state disk is slow") != 1 {
			t.Errorf("log: %s", log.String())
		}
	})
}

// The state format is part of the upgrade guarantees, so a new Pebble release must not change it.
func TestStateFormat(t *testing.T) {
	t.Parallel()
	fs := vfs.NewMem()
	openTest(t, Options{FS: fs})
	names, err := fs.List("state")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasPrefix(name, "marker.format-version.") {
			if path.Ext(name) != ".024" {
				t.Errorf("%s: the last release reads up to 024", name)
			}
			return
		}
	}
	t.Fatalf("no format in %q", names)
}
