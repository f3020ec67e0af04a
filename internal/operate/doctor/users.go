package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

// differingUsers returns a suffix that says how the files of a setting differ, if that is known.
func (e *diagnosis) differingUsers(key string) string {
	if key != "client.acl_file" {
		return ""
	}
	users := map[string]string{}
	for _, c := range e.all {
		maps.Copy(users, c.Users)
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(users)) {
		nodes := map[string][]string{} // by fingerprint
		for _, c := range e.all {
			if c.Users != nil {
				nodes[c.Users[name]] = append(nodes[c.Users[name]], c.Node)
			}
		}
		if lacking := nodes[""]; len(lacking) > 0 {
			parts = append(parts, fmt.Sprintf("user %s is not on %s", name, joinNames(lacking)))
		} else if len(nodes) > 1 {
			parts = append(parts, fmt.Sprintf("user %s has other passwords or permissions", name))
		}
	}
	if parts == nil {
		return ""
	}
	return " (" + strings.Join(parts, "; ") + ")"
}

// HiddenUsers reports the lines of ACL files that the group has overridden, and those that hide a
// replicated user which only an earlier release has changed. Such a line can bring back a former
// password.
func HiddenUsers(replicated []admin.User, all []admin.Checkup) (found []admin.Finding) {
	for _, c := range all {
		for _, name := range c.Overridden {
			found = append(found, admin.Finding{
				Node: c.Node, Subject: "users",
				Message: "the line of " + name + " in client.acl_file has no effect, because the " +
					"cluster has changed or removed that user",
				Fix: "remove the line, then: " + reloadCommand + "; only if every node's file has a " +
					"password that is to work: replctl user remove " + name + " --use-file",
			})
		}
		for _, u := range replicated {
			if c.Users[u.Name] != "" {
				found = append(found, admin.Finding{
					Node: c.Node, Subject: "users",
					Message: "client.acl_file hides the replicated user " + u.Name,
					Fix: "if the file has the right password, as in a copy of another cluster: " +
						"replctl user remove " + u.Name + " --use-file; if the user was rotated or adopted " +
						"in this cluster, remove its line, then: " + reloadCommand,
				})
			}
		}
	}
	return found
}
