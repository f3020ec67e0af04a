package certfiles

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/platform"
)

const (
	// ExpiryWarning is how long before an expiry the operator is warned.
	ExpiryWarning = 30 * 24 * time.Hour
	retryInterval = time.Second
)

// Loader keeps a [Bundle] current. It is safe for concurrent use, and has no goroutine.
type Loader struct {
	o      Options
	loaded atomic.Pointer[Bundle]

	mu struct {
		sync.Mutex // held while the files are read
		tried      versions
		triedAt    time.Time
		err        error // of the last attempt
	}
}

// Open reads the files, which must be valid.
func Open(o Options) (*Loader, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	l := &Loader{o: o}
	l.mu.tried = stat(o.Files)
	b, err := Read(o)
	if err != nil {
		return nil, err
	}
	l.loaded.Store(b)
	return l, nil
}

// Current returns the last valid contents of the files. The pointer changes only with them.
func (l *Loader) Current() *Bundle {
	_ = l.refresh() // Problems reports it
	return l.loaded.Load()
}

func (l *Loader) refresh() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	retry := l.mu.err != nil && time.Since(l.mu.triedAt) >= retryInterval
	if retry || stat(l.o.Files) != l.mu.tried {
		l.reloadLocked()
	}
	return l.mu.err
}

// Reload reads the files even if they seem unchanged.
func (l *Loader) Reload() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reloadLocked()
	return l.mu.err
}

func (l *Loader) reloadLocked() {
	l.mu.tried = stat(l.o.Files) // first, so that a concurrent change causes another reload
	l.mu.triedAt = time.Now()
	b, err := Read(l.o)
	switch {
	case err == nil && !b.equal(l.loaded.Load()):
		l.loaded.Store(b)
		l.o.Logger.Info("certificates reloaded",
			"cert", l.o.Cert, "ca", l.o.CA, "not_after", b.NotAfter().UTC())
	case err != nil && (l.mu.err == nil || l.mu.err.Error() != err.Error()):
		l.o.Logger.Error("certificates not reloaded; the previous ones remain in use", "error", err)
	}
	l.mu.err = err
}

// NotAfter is [Bundle.NotAfter] of the files as last loaded. It does not wait for the disk.
func (l *Loader) NotAfter() time.Time { return l.loaded.Load().NotAfter() }

// Problems looks at the files again, and describes what needs the operator's attention.
func (l *Loader) Problems(now time.Time) (problems []string) {
	if err := l.refresh(); err != nil {
		problems = append(problems, "the changed certificate files are invalid, "+
			"so the previous ones remain in use: "+err.Error())
	}
	b := l.loaded.Load()
	if problem := l.HostProblem(); problem != "" && l.ExpectsHost() {
		problems = append(problems, problem)
	}
	left := b.NotAfter().Sub(now)
	if b.expiring == nil || left >= ExpiryWarning {
		return problems
	}
	file := l.o.Cert
	if slices.Contains(b.cas, b.expiring) {
		file = l.o.CA
	}
	at := b.NotAfter().UTC().Format(time.RFC3339)
	fact := fmt.Sprintf("expires at %s, in %.1f days", at, left.Hours()/24)
	if left <= 0 {
		fact = "expired at " + at + ", so new connections fail"
	}
	remedy := "renew it"
	if b.expiring.IsCA {
		remedy = "replace it; see docs/operating/security.md"
	}
	name := b.expiring.Subject.CommonName
	return append(problems, fmt.Sprintf("the certificate %q in %s %s: %s", name, file, fact, remedy))
}

// versions detects changes to the files. It includes the inode because two files of the same size
// may be written within one tick of the file system's clock.
type versions [4]struct {
	modified, size int64
	mode           fs.FileMode
	unix           platform.File
}

func stat(f Files) (v versions) {
	for i, path := range []string{f.CA, f.Cert, f.Key, f.Issuers} {
		if info, err := os.Stat(path); err == nil {
			v[i].modified = info.ModTime().UnixNano()
			v[i].size = info.Size()
			v[i].mode = info.Mode()
			v[i].unix, _ = platform.FileOf(info)
		}
	}
	return v
}
