package users

import (
	"errors"
	"io/fs"
	"slices"
	"strings"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/envelope"
)

// This file has what a [Holder] knows about the overridden lines of its ACL file. It keeps their
// names in [datadir.Overrides], so that the other users of the file can log in without an active.

var overridesMagic = envelope.Magic{'R', 'O', 'V', '1'}

const maxOverridesBytes = 4 << 20

func (h *Holder) overridesPath() string { return h.o.FS.PathJoin(h.o.Dir, datadir.Overrides) }

// Recover gives the sessions the overrides that this node knew when it stopped. Call it before
// they accept a client. blank says that the node has no record of the group.
func (h *Holder) Recover(blank bool) {
	if !h.o.Enabled {
		return
	}
	names, err := h.readOverrides()
	unknown := false
	if errors.Is(err, fs.ErrNotExist) {
		// The node has never learned of an override. A blank one has not asked yet, and the rows of
		// a restored one may lack later changes.
		restored, _ := durable.Exists(h.o.FS, h.o.FS.PathJoin(h.o.Dir, datadir.KeptUsers))
		unknown = blank || restored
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
	h.overridden = names
	h.o.Sessions.SetOverrides(names)
}

func (h *Holder) readOverrides() ([]string, error) {
	raw, err := durable.ReadFile(h.o.FS, h.overridesPath(), maxOverridesBytes)
	if err != nil {
		return nil, err
	}
	_, text, err := envelope.Decode(overridesMagic, raw)
	return strings.Fields(string(text)), err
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
	if h.unlearned || !slices.Equal(h.overridden, names) {
		h.overridden, h.unlearned = names, false
		h.o.Sessions.SetOverrides(names)
		h.unsaved = true
	}
	if !h.unsaved {
		return
	}
	text := envelope.Encode(overridesMagic, 0, []byte(strings.Join(names, "\n")))
	// A full disk must not keep a removal from taking effect. The next lease tries again.
	if err := durable.ReplaceFile(h.o.FS, h.overridesPath(), text); err != nil {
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
		names = append(names, h.overridden...)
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
