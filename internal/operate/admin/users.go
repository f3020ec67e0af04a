package admin

import (
	"slices"
	"strings"
)

// MaxUsersBytes limits all replicated users of a group, as JSON, so that they fit in one message.
const MaxUsersBytes = 512 << 10

// User is a replicated user.
type User struct {
	Name string `json:"name"`
	// Rules are in ACL syntax, separated by spaces, and have passwords only as hashes. After the
	// rule "reset", they define the same user in any group.
	Rules string `json:"rules"`
}

// UsersResult lists the replicated users of a group, by name.
type UsersResult struct {
	Users []User `json:"users"`
	// InFile names the users of the active's ACL file that the group has not overridden. They hide
	// replicated users of the same name.
	InFile []string `json:"in_file,omitempty"`
	// Overridden names the other users of that file.
	Overridden []string `json:"overridden,omitempty"`
}

// ChangeUsersRequest changes replicated users. Either all changes are made, or none.
type ChangeUsersRequest struct {
	Changes []UserChange `json:"changes"`
	// Author is set if a replicated user asks for the changes. They are refused unless that user
	// still has exactly this definition, because the request may have been delayed.
	Author *User `json:"author,omitempty"`
}

// UserChange applies ACL rules to a user, as ACL SETUSER does, or deletes the user.
type UserChange struct {
	Name   string   `json:"name"`
	Rules  []string `json:"rules,omitempty"`
	Delete bool     `json:"delete,omitempty"`
	// UseFile, with Delete, puts the lines of the ACL files for this name in force again.
	UseFile bool `json:"use_file,omitempty"`
	// FromFile copies the user from the active's ACL file instead.
	FromFile bool `json:"from_file,omitempty"`

	// MustExist refuses to create the user. MustBeNew refuses to change an existing one.
	MustExist bool `json:"must_exist,omitempty"`
	MustBeNew bool `json:"must_be_new,omitempty"`
	// EvenIfHidden allows the change although the ACL file has a user of this name.
	EvenIfHidden bool `json:"even_if_hidden,omitempty"`
}

// IsEmpty reports whether c at most creates a disabled user, as a query of the nodes does.
func (c UserChange) IsEmpty() bool { return !c.Delete && !c.FromFile && len(c.Rules) == 0 }

// OnlyDeletes reports whether each change deletes a user.
func (r ChangeUsersRequest) OnlyDeletes() bool {
	return !slices.ContainsFunc(r.Changes, func(c UserChange) bool { return !c.Delete })
}

// ChangeUsersResult is the result of a [ChangeUsersRequest].
type ChangeUsersResult struct {
	// Changed names the users that were created, changed or deleted.
	Changed []string `json:"changed,omitempty"`
	// Nodes has the reports of the data nodes that have confirmed the change. The others serve no
	// replicated user until they have it.
	Nodes []NodeUsers `json:"nodes,omitempty"`
	// Silent names those other data nodes. Their ACL files and connections are unknown.
	Silent []string `json:"silent,omitempty"`
}

// NodeUsers is what one node reports about the users of a [ChangeUsersRequest].
type NodeUsers struct {
	Node string `json:"node"`
	// Off is true if client.replicated_users is not set on the node.
	Off bool `json:"off,omitempty"`
	// InFile names the users that the node takes from its ACL file instead.
	InFile []string `json:"in_file,omitempty"`
	// Overridden names the users whose lines are still in that file, but have no effect.
	Overridden []string `json:"overridden,omitempty"`
	// Logins counts the open connections by user and by the hash of their password.
	Logins map[string]map[string]int `json:"logins,omitempty"`
}

// FileUserRequest concerns a user of the ACL file of Node. Without Remove, it is a dry run.
type FileUserRequest struct {
	Node   string `json:"node,omitempty"`
	Name   string `json:"name"`
	Remove bool   `json:"remove,omitempty"`
}

// FileUserResult is the result of a [FileUserRequest].
type FileUserResult struct {
	Rules string `json:"rules,omitempty"` // as in [User]; empty if the file had no such user
}

// Rules returns the rules of a replicated user, or "" if there is none.
func (r UsersResult) Rules(name string) string {
	for _, u := range r.Users {
		if u.Name == name {
			return u.Rules
		}
	}
	return ""
}

// redacted implements [secretHolder].
func (r ChangeUsersRequest) redacted() any {
	r.Changes, r.Author = slices.Clone(r.Changes), nil // the audit entry names the caller
	for i, c := range r.Changes {
		rules := slices.Clone(c.Rules)
		for j, rule := range rules {
			if IsPasswordRule(rule) {
				rules[j] = rule[:1] + "***"
			}
		}
		r.Changes[i].Rules = rules
	}
	return r
}

// IsPasswordRule reports whether an ACL rule contains a password or its hash.
func IsPasswordRule(rule string) bool { return strings.IndexAny(rule, "><#!") == 0 }

// UserRollback names the replicated users that differ between an earlier state and the latest one
// that is known, and so change if the earlier state is used again.
type UserRollback struct {
	Revived  []string `json:"revived,omitempty"`  // were deleted later
	Reverted []string `json:"reverted,omitempty"` // got other passwords or permissions later
	Lost     []string `json:"lost,omitempty"`     // were created later
}

// String describes the rollback in one line.
func (r *UserRollback) String() string {
	var parts []string
	add := func(what string, names []string) {
		if len(names) > 0 {
			parts = append(parts, what+": "+strings.Join(names, ", "))
		}
	}
	add("deleted users come back", r.Revived)
	add("users get their former passwords and permissions", r.Reverted)
	add("new users are lost", r.Lost)
	return strings.Join(parts, "; ")
}

// CompareUsers returns what going back from the latest users to earlier ones changes, or nil if
// nothing. Both map names to rules.
func CompareUsers(earlier, latest map[string]string) *UserRollback {
	var r UserRollback
	for name, rules := range earlier {
		if now, ok := latest[name]; !ok {
			r.Revived = append(r.Revived, name)
		} else if now != rules {
			r.Reverted = append(r.Reverted, name)
		}
	}
	for name := range latest {
		if _, ok := earlier[name]; !ok {
			r.Lost = append(r.Lost, name)
		}
	}
	if r.Revived == nil && r.Reverted == nil && r.Lost == nil {
		return nil
	}
	slices.Sort(r.Revived)
	slices.Sort(r.Reverted)
	slices.Sort(r.Lost)
	return &r
}
