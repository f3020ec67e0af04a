package admin

import "sync/atomic"

// AlarmInvalidFiles is raised while a node could not start from its configuration, or from a file
// that the configuration names.
const AlarmInvalidFiles = "invalid-files"

// ReloadResult is the result of a [Reload].
type ReloadResult struct {
	Node           string   `json:"node"`
	PendingRestart []string `json:"waiting_for_restart,omitempty"` // as in [NodeStatus]
	Warnings       []string `json:"warnings,omitempty"`
}

// SettingChanges lists the settings that differ between a node and its files, by remedy.
type SettingChanges struct{ Reload, Restart []string }

// PendingChanges holds the current [SettingChanges]. It is safe for concurrent use.
type PendingChanges struct {
	changes atomic.Pointer[SettingChanges]
}

// Set replaces the changes.
func (p *PendingChanges) Set(c SettingChanges) { p.changes.Store(&c) }

// Get returns the changes. A nil p has none.
func (p *PendingChanges) Get() SettingChanges {
	if p == nil {
		return SettingChanges{}
	}
	return ValueOrZero(p.changes.Load())
}
