package acl

import "slices"

// Overrides says which lines of an ACL file do not count, because the group has changed or removed
// their users (R43). The zero value overrides none.
type Overrides struct {
	Names []string // sorted
	// Unknown is set on a node that has never learned Names, so that any line may be revoked.
	Unknown bool
}

// InForce reports whether file has a line that decides who logs in under a name. file may be nil.
//
// The operator's line always does, as the way back in. That is the user default, and where the file
// defines that one for applications, also the user operator.
func (o Overrides) InForce(file *List, name string) bool {
	if file.Get(name) == nil {
		return false
	}
	if name == "default" || (name == "operator" && file.Get("default") != nil) {
		return true
	}
	_, overridden := slices.BinarySearch(o.Names, name)
	return !overridden && !o.Unknown
}

// Merge returns who can log in: the users whose lines are in force, followed by the replicated
// users that those do not hide. Either list may be nil.
func Merge(file, replicated *List, o Overrides) *List {
	if file == nil && replicated == nil {
		return nil
	}
	all := &List{Users: map[string]*User{}}
	add := func(from *List, counts func(name string) bool) {
		if from == nil {
			return
		}
		for _, name := range from.Names {
			if counts(name) {
				all.Users[name], all.Names = from.Users[name], append(all.Names, name)
			}
		}
	}
	add(file, func(name string) bool { return o.InForce(file, name) })
	add(replicated, func(name string) bool { return all.Users[name] == nil && name != "default" })
	return all
}
