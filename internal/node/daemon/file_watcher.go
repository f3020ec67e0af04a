package daemon

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// ErrPiped is the error of loading a configuration again that could be read only once. It says
// nothing about the next start.
var ErrPiped = errors.New("is a pipe: restart the node to change settings")

const (
	fileCheckInterval = 10 * time.Second
	// maxReportAge limits the reuse of a report, which also depends on the time and on local users.
	maxReportAge = 5 * time.Minute
	// A file may be on a disk that hangs, so nobody waits longer than this for a check or a reload.
	refreshTimeout = 2 * time.Second
	reloadTimeout  = 30 * time.Second
	// hangTimeout is how long a check may take before that is a fault, as a start would hang too.
	hangTimeout = 10 * time.Second
)

// fileWatcher reloads the groups of one configuration, and tells them how their files differ from
// what is in force. It reads the files with the code, the rights and the flags of a start, so it
// also finds an edit that nobody has reloaded. One goroutine does all reading.
type fileWatcher struct {
	process *Process
	started *config.Config
	load    func() (*config.Config, error)
	logger  *slog.Logger

	requests chan chan<- fileReport
	missed   chan struct{} // capacity 1: a group was still opening during a reload
	thorough atomic.Bool   // the next check must not reuse a report
	hanging  atomic.Bool   // the current check has exceeded hangTimeout

	// These belong to the goroutine.
	environment string   // version of [archive.EnvFile] at the start
	unapplied   error    // of the last reload
	paths       []string // of the last valid configuration
	last        struct {
		report fileReport
		at     time.Time
		groups []*daemon
		inputs []string
	}

	mu struct {
		sync.Mutex
		groups  []*daemon        // that are open
		claimed []*config.Config // see claim
	}
}

// fileReport is the outcome of a check.
type fileReport struct {
	admin.ReloadResult
	fault error // why the next start would fail
	err   error // fault, or why the last reload was incomplete
}

func newFileWatcher(d *daemon) *fileWatcher {
	return &fileWatcher{
		process: d.process, started: d.config, load: d.load, logger: d.logger,
		paths:    d.config.Paths(),
		requests: make(chan chan<- fileReport), missed: make(chan struct{}, 1),
	}
}

// start runs the goroutine. stop does not wait for it, because a read may hang.
func (w *fileWatcher) start() (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	w.environment = w.environmentVersion()
	go w.run(ctx, w.process.nextReload())
	return stop
}

// claim makes the checks treat the addresses of c as this process's own. A group listens before it
// is open, which can take long if it has to join.
func (w *fileWatcher) claim(c *config.Config) (release func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.claimed = append(w.mu.claimed, c)
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		i := slices.Index(w.mu.claimed, c)
		w.mu.claimed = slices.Delete(w.mu.claimed, i, i+1)
	}
}

// runningConfigs returns the configurations whose resources this process may hold.
func (w *fileWatcher) runningConfigs() []*config.Config {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Concat([]*config.Config{w.started}, w.started.Groups, w.mu.claimed)
}

// add includes an open group. reread is [Process.reloadSinceLoad] from before it began to open.
func (w *fileWatcher) add(d *daemon, reread <-chan struct{}) (remove func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.groups = append(w.mu.groups, d)
	if reread != w.process.nextReload() && len(w.missed) == 0 {
		w.missed <- struct{}{}
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.groups = slices.DeleteFunc(w.mu.groups, func(g *daemon) bool { return g == d })
	}
}

func (w *fileWatcher) openGroups() []*daemon {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.mu.groups)
}

func (w *fileWatcher) run(ctx context.Context, reread <-chan struct{}) {
	for {
		var reply chan<- fileReport
		reload := false
		select {
		case <-ctx.Done():
			return
		case <-time.After(fileCheckInterval):
		case reply = <-w.requests:
		case <-reread:
		case <-w.missed:
			reload = true
		}
		// Whichever case was chosen, a reply must cover the reloads that preceded its request.
		if next := w.process.nextReload(); next != reread {
			reread = next
			reload = true
		}
		w.process.followMemory()
		finished := w.watchForHang()
		w.update(reload)
		finished()
		if reply != nil {
			reply <- w.last.report
		}
	}
}

// watchForHang raises the alarm from hangTimeout until finished is called.
func (w *fileWatcher) watchForHang() (finished func()) {
	report := func(fault error) {
		for _, d := range w.openGroups() {
			d.member.SetFileFault(fault)
		}
	}
	raised := make(chan struct{})
	timer := time.AfterFunc(hangTimeout, func() {
		report(fmt.Errorf("the files were not read within %v: check the disks", hangTimeout))
		w.hanging.Store(true)
		close(raised)
	})
	return func() {
		if !timer.Stop() {
			<-raised
			w.hanging.Store(false)
			report(w.last.report.fault)
		}
	}
}

// update reloads or checks the files. Parsing takes time for each group, so it keeps a report
// without faults while the inputs are the same. Those of redis-server are not all known.
func (w *fileWatcher) update(reload bool) {
	groups := w.openGroups()
	inputs := []string{w.environmentVersion(), fmt.Sprint(w.process.memory.Total())}
	for _, path := range w.paths {
		inputs = append(inputs, fileVersion(path))
	}
	last := &w.last
	thorough := w.thorough.Swap(false) || w.process.o.Redis != nil
	same := slices.Equal(inputs, last.inputs) && slices.Equal(groups, last.groups)
	switch {
	case reload:
		last.report = w.reload(groups)
	case thorough, !same, last.report.err != nil, time.Since(last.at) >= maxReportAge:
		last.report = w.check(groups)
	default:
		return
	}
	last.at = time.Now()
	last.groups = groups
	last.inputs = inputs
}

// reload applies the files to the groups, and then checks them.
func (w *fileWatcher) reload(groups []*daemon) fileReport {
	next, err := w.load()
	if w.unapplied = err; err == nil {
		for _, d := range groups {
			w.unapplied = errors.Join(w.unapplied, d.reload(next))
		}
	}
	r := w.compare(groups, next, err)
	if r.err != nil {
		w.logger.Error("configuration not reloaded", "error", r.err)
	} else {
		w.logger.Info("configuration reloaded", "log_level", next.Log.Level)
	}
	return r
}

// check updates the alarm and the pending changes of the groups. It applies nothing.
func (w *fileWatcher) check(groups []*daemon) fileReport {
	next, err := w.load()
	return w.compare(groups, next, err)
}

// compare is [fileWatcher.check] for the outcome of a load.
func (w *fileWatcher) compare(groups []*daemon, next *config.Config, err error) (r fileReport) {
	r.Node = w.started.Node
	if errors.Is(err, ErrPiped) {
		r.err = err
		return r
	}
	start, fault := w.nextStart(groups, next, err)
	r.Warnings = start.Warnings
	r.fault = fault
	for _, d := range groups {
		var changes admin.SettingChanges
		if fault == nil && err == nil {
			changes = d.changesIn(next)
		}
		changes.Restart = append(changes.Restart, start.Changed...)
		d.pending.Set(changes)
		d.member.SetFileFault(fault)
		r.PendingRestart = append(r.PendingRestart, changes.Restart...)
	}
	slices.Sort(r.PendingRestart)
	r.PendingRestart = slices.Compact(r.PendingRestart)
	r.err = cmp.Or(fault, w.unapplied)
	return r
}

// nextStart predicts a start from the outcome of a load.
func (w *fileWatcher) nextStart(groups []*daemon, loaded *config.Config, fault error) (s NextStart, err error) {
	if read := w.process.o.NextStart; read != nil {
		s, err = read()
	}
	if w.environmentVersion() != w.environment {
		name := archive.EnvFile
		if _, err := os.ReadFile(filepath.Join(w.started.FileDir, name)); os.IsPermission(err) {
			name += " (may have changed; the node cannot read it)"
		}
		s.Changed = append(s.Changed, name)
	}
	if s.Config == nil {
		s.Config = loaded
		err = cmp.Or(err, fault)
	}
	if err != nil {
		return s, err
	}
	w.paths = s.Config.Paths()
	warnings, invalid := CheckFiles(s.Config, false)
	var role error
	for _, d := range groups {
		role = cmp.Or(role, d.checkRole(s.Config))
	}
	doubts, unusable := checkNewResources(w.runningConfigs(), s.Config)
	s.Warnings = slices.Concat(s.Warnings, warnings, s.Config.Warnings, doubts)
	return s, errors.Join(invalid, checkNames(w.started, s.Config), role, unusable)
}

// environmentVersion returns a text that changes with [archive.EnvFile], or "" if there is none.
func (w *fileWatcher) environmentVersion() string {
	if w.started.FileDir == "" {
		return ""
	}
	return fileVersion(filepath.Join(w.started.FileDir, archive.EnvFile))
}

// fileVersion returns a text that changes with the mode and the contents of a file, or "" if there
// is none.
func fileVersion(path string) string {
	const maxHashed = 1 << 20
	info, err := os.Stat(path)
	if err != nil {
		return ""
	}
	if !info.Mode().IsRegular() {
		return info.Mode().String()
	}
	if info.Size() <= maxHashed {
		if text, err := os.ReadFile(path); err == nil {
			return fmt.Sprintf("%v %x", info.Mode(), sha256.Sum256(text))
		}
	}
	return fmt.Sprint(info.Mode(), info.ModTime())
}

// await returns the outcome of a check that begins after the call.
func (w *fileWatcher) await(ctx context.Context, limit time.Duration) fileReport {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	reply := make(chan fileReport, 1)
	for requests := w.requests; ; {
		select {
		case requests <- reply:
			requests = nil
		case r := <-reply:
			return r
		case <-ctx.Done():
			return fileReport{err: fmt.Errorf("they were not read within %v: check the disks", limit)}
		}
	}
}

// refresh brings the status of the groups up to date with the files.
func (w *fileWatcher) refresh(ctx context.Context) { w.await(ctx, refreshTimeout) }

// serveReload serves [admin.Reload].
func (w *fileWatcher) serveReload(
	ctx context.Context, _ admin.None, _ func(admin.Event),
) (admin.ReloadResult, error) {
	w.process.Reload()
	r := w.await(ctx, reloadTimeout)
	if r.err != nil {
		r.err = fmt.Errorf("node %s has not accepted its files: %w", w.started.Node, r.err)
	} else if len(w.openGroups()) == 0 {
		r.Warnings = append(r.Warnings, "the files are valid, but no group runs: see replctl status")
	}
	if names := w.overriddenLines(); names != nil {
		r.Warnings = append(slices.Clip(r.Warnings), "the lines of "+strings.Join(names, ", ")+
			" in client.acl_file have no effect: only replctl user changes those users")
	}
	return r.ReloadResult, r.err
}

// overriddenLines returns the users of the ACL files that any open group has overridden.
func (w *fileWatcher) overriddenLines() (names []string) {
	for _, d := range w.openGroups() {
		if d.data != nil {
			names = append(names, d.data.OverriddenLines()...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// withRoutes adds [admin.Reload] to the admin socket, and checks the files before a stop is judged.
func (w *fileWatcher) withRoutes(api http.Handler) http.Handler {
	reload := admin.Reload.ResultHandler(admin.Options{Logger: w.logger}, w.serveReload)
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case admin.Reload.Path:
			reload.ServeHTTP(out, r)
			return
		case admin.MayStop.Path, admin.Drain.Path:
			w.thorough.Store(true)
			if !w.hanging.Load() {
				w.await(r.Context(), hangTimeout+refreshTimeout) // a hang is an alarm by then
			}
		}
		api.ServeHTTP(out, r)
	})
}
