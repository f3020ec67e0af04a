package users

import (
	"maps"
	"slices"
	"strings"

	"repld/internal/kv/layout"
)

// maxRemembered is how many removed users a group remembers, beyond those that a file is known to
// have had. Some applications create and remove a user for each session.
const maxRemembered = 1000

// overrides is the row [layout.OverridesUser]. It has the users that the group has changed or
// removed, and for each whether an ACL file may have defined it before.
type overrides map[string]bool

// awaitsImport is among the overrides of a new group that admits only the operator; see
// [FirstRows]. No user can have this name.
const awaitsImport = layout.OverridesUser

// splitRows returns the users and the overrides in the rows of a state.
func splitRows(rows map[string]string) (users map[string]string, o overrides) {
	return layout.UserChanges{}.ApplyTo(rows), layout.ParseOverrides(rows[layout.OverridesUser])
}

func (o overrides) names() []string { return slices.Sorted(maps.Keys(o)) }

// rules returns the value of the row, or "" if there is to be none. The names are written as
// patterns of keys and channels, which release 0.9.0 accepts.
func (o overrides) rules() string {
	if len(o) == 0 {
		return ""
	}
	words := []string{"off"}
	for _, name := range o.names() {
		sign := "&"
		if o[name] {
			sign = "~"
		}
		words = append(words, sign+name)
	}
	return strings.Join(words, " ")
}

// record notes a change of a user. before and after are the replicated users, and inFile says
// whether a line of the active's file was in force.
func (o overrides) record(name string, inFile bool, before, after map[string]string) {
	existed, exists := before[name] != "", after[name] != ""
	if _, known := o[name]; !known && (inFile || existed || exists) {
		o[name] = inFile || existed
	}
	if existed && !exists && !o[name] && o.countForgettable(after) > maxRemembered {
		delete(o, name)
	}
}

func (o overrides) countForgettable(users map[string]string) (n int) {
	for name, fromFile := range o {
		if !fromFile && users[name] == "" {
			n++
		}
	}
	return n
}
