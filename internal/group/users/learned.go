package users

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/envelope"
	"repld/internal/kv/layout"
)

// This file has what a [Holder] knows about the overridden lines of its ACL file. It keeps their
// names in [datadir.Overrides], so that the other users of the file can log in without an active.

var overridesMagic = envelope.Magic{'R', 'O', 'V', '1'}

const maxOverridesBytes = 4 << 20

// lines has the overridden names. For each, it has the [fingerprint] of the line that this node's
// file had when the node learned of the override.
type lines map[string]string

// noLine is the fingerprint of a user that the file lacks.
const noLine = "-"

func fingerprint(rules string) string {
	if rules == "" {
		return noLine
	}
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(rules)))
}

func (l lines) names() []string { return slices.Sorted(maps.Keys(l)) }

func (l lines) encode() []byte {
	var text []byte
	for _, name := range l.names() {
		text = fmt.Appendf(text, "%s %s\n", name, l[name])
	}
	return envelope.Encode(overridesMagic, 0, text)
}

func (h *Holder) overridesPath() string { return h.o.FS.PathJoin(h.o.Dir, datadir.Overrides) }

// Recover gives the sessions the overrides that this node knew when it stopped. Call it before
// they accept a client. blank says that the node has no record of the group.
func (h *Holder) Recover(blank bool) {
	if !h.o.Enabled {
		return
	}
	known, err := readLines(h.o.FS, h.o.Dir)
	unknown := false
	if errors.Is(err, fs.ErrNotExist) {
		// The node has never learned of an override. A blank one has not asked yet, and the rows of
		// a restored one may lack later changes.
		restored, _ := durable.Exists(h.o.FS, h.o.FS.PathJoin(h.o.Dir, datadir.KeptUsers))
		unknown = blank || restored
		var names []string
		names, err = h.storedOverrides()
		unknown = unknown || names != nil
	}
	if err != nil && !blank {
		h.o.Logger.Warn("only the operator can log in until the active has confirmed the users", "error", err)
	}
	if h.unlearned = unknown || err != nil; h.unlearned {
		h.o.Sessions.AwaitOverrides()
		return
	}
	h.overridden = known
	h.applyOverridesLocked()
}

// applyOverridesLocked gives the sessions h.overridden.
func (h *Holder) applyOverridesLocked() {
	if h.overridden[awaitsImport] != "" {
		h.o.Sessions.AwaitOverrides()
	} else {
		h.o.Sessions.SetOverrides(h.overridden.names())
	}
	_ = h.checkLinesLocked() // it raises the alarm
}

// CheckLines returns an error if an overridden line of the ACL file is not the one that the node
// had when it learned of the override. Such an edit may be meant to revoke a password (R43). Call
// it after each reload, because it also updates the alarm.
func (h *Holder) CheckLines() error {
	h.installing.Lock()
	defer h.installing.Unlock()
	return h.checkLinesLocked()
}

func (h *Holder) checkLinesLocked() (err error) {
	_, present := h.o.Sessions.FileLines()
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(present)) {
		if fingerprint(present[name]) != h.overridden[name] {
			problems = append(problems, fmt.Sprintf("the edit of %[1]s in client.acl_file has no effect, "+
				"because the cluster has changed or removed that user: use replctl user rotate, set or add "+
				"instead, then remove the line and reload; or give every data node this line, and put "+
				"it in force with replctl user remove %[1]s --use-file", name))
		}
	}
	if problems != nil {
		err = errors.New(strings.Join(problems, "\n"))
	}
	if h.overridden[awaitsImport] != "" {
		problems = append(problems, "only the operator can log in to this new group, because another "+
			"one has changed or removed users of client.acl_file: run replctl user export FILE --group "+
			"OTHER, and replctl user import FILE")
	}
	h.o.Alarm(strings.Join(problems, ". Also, "))
	return err
}

// readLines reads [datadir.Overrides] in the directory of a group.
func readLines(files vfs.FS, dir string) (lines, error) {
	raw, err := durable.ReadFile(files, files.PathJoin(dir, datadir.Overrides), maxOverridesBytes)
	if err != nil {
		return nil, err
	}
	_, text, err := envelope.Decode(overridesMagic, raw)
	l := lines{}
	for entry := range strings.Lines(string(text)) {
		name, line, _ := strings.Cut(strings.TrimSpace(entry), " ")
		l[name] = line
	}
	return l, err
}

// FirstRows returns the rows with which a new group begins. dirs are the directories of this node's
// other groups with the same ACL file. Their overrides hold in the new group too, because the lines
// may have revoked passwords (R43). If the file had such a line, the group also awaits an import.
func FirstRows(files vfs.FS, dirs []string) layout.UserChanges {
	inherited := overrides{}
	for _, dir := range dirs {
		known, err := readLines(files, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // any line may be revoked
			inherited[awaitsImport] = false
		}
		delete(known, awaitsImport)
		for name, line := range known {
			inherited[name] = inherited[name] || line != noLine
			if inherited[name] {
				inherited[awaitsImport] = false
			}
		}
	}
	if len(inherited) == 0 {
		return nil
	}
	return layout.UserChanges{layout.OverridesUser: inherited.rules()}
}

// storedOverrides returns the names in this node's own rows, which may be behind.
func (h *Holder) storedOverrides() ([]string, error) {
	st, err := h.o.State.Acquire()
	if err != nil {
		return nil, err
	}
	defer h.o.State.Release()
	rows, err := st.UserRows()
	_, o := splitRows(rows)
	return o.names(), err
}

// setOverridesLocked puts sorted names in force, and stores them. The caller holds h.installing.
func (h *Holder) setOverridesLocked(names []string) {
	if !h.o.Enabled {
		return
	}
	if h.unlearned || !slices.Equal(h.overridden.names(), names) {
		inForce, overridden := h.o.Sessions.FileLines()
		next := lines{}
		for _, name := range names {
			next[name] = cmp.Or(h.overridden[name], fingerprint(inForce[name]+overridden[name]))
		}
		h.overridden, h.unlearned = next, false
		h.applyOverridesLocked()
		h.unsaved = true
	}
	if !h.unsaved {
		return
	}
	// A full disk must not keep a removal from taking effect. The next lease tries again.
	if err := durable.ReplaceFile(h.o.FS, h.overridesPath(), h.overridden.encode()); err != nil {
		h.saveWarning.Do(func() { h.o.Logger.Warn("failed to store the names of the overridden users", "error", err) })
		return
	}
	h.unsaved = false
}

// isolated reports whether the users come from another cluster, so that there is no active to ask.
func (h *Holder) isolated() bool { return h.o.Copying() || h.o.Shipping() }

// followOwnRows adds the overrides in this node's rows, if it has no active to learn them from.
func (h *Holder) followOwnRows() {
	if !h.isolated() && !h.wasIsolated.Load() {
		return
	}
	h.wasIsolated.Store(h.isolated())
	h.outdated.Store(true)
	h.installing.Lock()
	defer h.installing.Unlock()
	// The rows are those of the source, whose users cannot log in here, and whose operator has not
	// written this file. An active that has installed its users must keep their overrides.
	if h.o.Shipping() && h.installed.Load().Version == (version{}) {
		h.setOverridesLocked(nil)
		return
	}
	if names, err := h.storedOverrides(); err == nil { // otherwise the state is being replaced
		names = append(names, h.overridden.names()...)
		slices.Sort(names)
		h.setOverridesLocked(slices.Compact(names))
	}
}

// IsolationChanged must be called when the result of [HolderOptions.Copying] may have changed.
func (h *Holder) IsolationChanged() {
	h.followOwnRows()
	h.Relearn()
}

// Relearn has the holder ask the active once, because it may have missed a change. It does not
// block.
func (h *Holder) Relearn() {
	h.outdated.Store(true)
	select {
	case h.relearn <- struct{}{}:
	default:
	}
}

// mustLearn reports whether the holder needs the users although no session does.
func (h *Holder) mustLearn() bool {
	return h.o.Enabled && (h.outdated.Load() || h.isolated() || h.installed.Load().Version.Epoch < h.o.Epoch())
}
