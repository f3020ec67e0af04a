package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/base/plural"
	"repld/internal/base/textfile"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/redis/acl"
)

// listedUser is one definition of a replicated user, without its password hashes.
type listedUser struct {
	Name        string   `json:"name"`
	On          bool     `json:"on"`
	Passwords   int      `json:"passwords"`
	Permissions string   `json:"permissions"`
	Groups      []string `json:"groups"` // those with this definition

	rules  string // with the hashes, sorted
	stored string // with the hashes in the order of their addition
}

// userListing is the result of replctl user list.
type userListing struct {
	Users []listedUser `json:"users"`
	// Differing names the users that are not the same in all groups that have answered.
	Differing []string `json:"differing,omitempty"`
	// InFile names the users of the actives' ACL files.
	InFile []string `json:"in_file,omitempty"`
	// Removed names the users of those files that a group has removed, and that none stores.
	Removed []string          `json:"removed,omitempty"`
	Errors  map[string]string `json:"errors,omitempty"` // by group
}

func (a *app) userListCmd() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the users, and where groups differ",
		Long: `List the replicated users. A user that differs between groups has one line for each definition, and the
exit code is then 6. To make the groups equal, repeat the command that failed, or export the users of one
group and import them.`,
		Example: "  replctl user list",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withGroups(cmd.Context(), func(ctx context.Context, groups []admin.Group) error {
				l, failure := listUsers(ctx, groups)
				if len(l.Errors) == len(groups) {
					return failure
				}
				if err := cmp.Or(a.emit(l, func(w io.Writer) { l.writeText(w, len(groups) > 1) }), failure); err != nil {
					return err
				}
				if l.Differing != nil {
					return exitSilently(exitDifference)
				}
				return nil
			})
		},
	}
}

// listUsers compares the users of the groups. It returns the failure of any group as well.
func listUsers(ctx context.Context, groups []admin.Group) (l userListing, failure error) {
	l.Users, l.Errors = []listedUser{}, map[string]string{}
	lists, errs := admin.ListUsers.CallGroups(ctx, groups, admin.None{})
	for i, list := range lists {
		group := groups[i].Name
		if errs[i] != nil {
			l.Errors[group], failure = errs[i].Error(), errors.Join(failure, fmt.Errorf("group %s: %w", group, errs[i]))
		}
		l.InFile = append(l.InFile, list.InFile...)
		l.Removed = append(l.Removed, list.Overridden...)
		for _, u := range list.Users {
			if u.Name != layout.OverridesUser { // an active of release 0.9.0 takes it for a user
				l.add(describeUser(u), group)
			}
		}
	}
	slices.SortStableFunc(l.Users, func(x, y listedUser) int { return strings.Compare(x.Name, y.Name) })
	for _, u := range l.Users {
		if len(u.Groups) < len(groups)-len(l.Errors) && !slices.Contains(l.Differing, u.Name) {
			l.Differing = append(l.Differing, u.Name)
		}
	}
	slices.Sort(l.InFile)
	l.InFile = slices.Compact(l.InFile)
	slices.Sort(l.Removed)
	l.Removed = slices.DeleteFunc(slices.Compact(l.Removed), func(name string) bool {
		return slices.ContainsFunc(l.Users, func(u listedUser) bool { return u.Name == name })
	})
	for _, name := range l.Removed {
		if slices.Contains(l.InFile, name) { // another group still admits it
			l.Differing = append(l.Differing, name)
		}
	}
	return l, failure
}

func describeUser(u admin.User) listedUser {
	d := listedUser{Name: u.Name, stored: u.Rules}
	var state, hashes, permissions []string
	for _, rule := range strings.Fields(u.Rules) {
		switch {
		case rule == "on" || rule == "off":
			d.On, state = rule == "on", []string{rule}
		case admin.IsPasswordRule(rule):
			hashes = append(hashes, rule)
		case rule != "resetchannels":
			permissions = append(permissions, rule)
		}
	}
	slices.Sort(hashes)
	d.Passwords, d.Permissions = len(hashes), strings.Join(permissions, " ")
	d.rules = strings.Join(slices.Concat(state, hashes, permissions), " ")
	return d
}

func (l *userListing) add(u listedUser, group string) {
	i := slices.IndexFunc(l.Users, func(v listedUser) bool { return v.Name == u.Name && v.rules == u.rules })
	if i < 0 {
		i, l.Users = len(l.Users), append(l.Users, u)
	}
	l.Users[i].Groups = append(l.Users[i].Groups, group)
}

func (l userListing) writeText(w io.Writer, severalGroups bool) {
	head := []string{"USER", "STATE", ">PASSWORDS", "PERMISSIONS"}
	if severalGroups {
		head = slices.Insert(head, 3, "GROUPS")
	}
	var rows [][]string
	for _, u := range l.Users {
		state, groups := "off", "all"
		if slices.Contains(l.InFile, u.Name) {
			state = "hidden by the file"
		} else if u.On {
			state = "on"
		}
		if slices.Contains(l.Differing, u.Name) || len(l.Errors) > 0 {
			groups = strings.Join(u.Groups, ",")
		}
		row := []string{u.Name, state, fmt.Sprint(u.Passwords), u.Permissions}
		if severalGroups {
			row = slices.Insert(row, 3, groups)
		}
		rows = append(rows, row)
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "there are no replicated users")
	} else {
		writeTable(w, head, rows)
	}
	if l.InFile != nil {
		fmt.Fprintf(w, "in client.acl_file: %s\n", escape.Line(strings.Join(l.InFile, ", ")))
	}
	if l.Differing != nil {
		fmt.Fprintf(w, "DIFFERENT between groups: %s\n", escape.Line(strings.Join(l.Differing, ", ")))
	}
}

// exportHeader begins an exported file. It tells an export of no users from a file that is empty by
// mistake, with which import --prune would remove all users.
const exportHeader = "# replctl user export"

// removedPrefix begins the line of a user that the group has removed, but that is still in the ACL
// file. Another group with that file would otherwise admit it (R43).
const removedPrefix = "# removed: "

// checkExport refuses users whose stored rules are not the ones in force. Those may have a revoked
// password, which another group would accept after an import (R43).
func (l userListing) checkExport() error {
	if l.Differing != nil {
		return usageError("the groups differ in %s: select one with --group NAME", strings.Join(l.Differing, ", "))
	}
	var hidden []string
	for _, u := range l.Users {
		if slices.Contains(l.InFile, u.Name) {
			hidden = append(hidden, u.Name)
		}
	}
	if hidden != nil {
		return admin.RefusedErrorf("client.acl_file hides %s, so the export could have former passwords: "+
			"first run replctl user adopt %s", strings.Join(hidden, ", "), strings.Join(hidden, " "))
	}
	return nil
}

// exportText returns the contents of an exported file.
func (l userListing) exportText() []byte {
	text := []byte(exportHeader + "\n")
	for _, u := range l.Users {
		text = fmt.Appendf(text, "user %s %s\n", u.Name, u.stored)
	}
	for _, name := range l.Removed {
		text = fmt.Appendf(text, "%s%s\n", removedPrefix, name)
	}
	return text
}

func (a *app) userExportCmd() *cobra.Command {
	return &cobra.Command{
		Use: "export FILE", Short: "Write the users to a file",
		Long: `Write the replicated users, with their password hashes, to a new file with mode 0600 in the syntax of an
ACL file. If the groups differ, select one with --group.`,
		Example: "  replctl user export users.saved",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withGroups(cmd.Context(), func(ctx context.Context, groups []admin.Group) error {
				l, err := listUsers(ctx, groups)
				if err != nil {
					return err
				}
				if err := l.checkExport(); err != nil {
					return err
				}
				err = createPrivateFile(args[0], l.exportText())
				a.reportAction(ctx, a.group, admin.Action{
					Verb: admin.UsersExport, Request: args[0], Result: plural.Count(len(l.Users), "user"),
				}, err)
				if err != nil {
					return err
				}
				return a.emit(map[string]int{"users": len(l.Users)}, func(w io.Writer) {
					fmt.Fprintf(w, "wrote %s to %s\n", plural.Count(uint64(len(l.Users)), "user"), args[0])
				})
			})
		},
	}
}

func (a *app) userImportCmd() *cobra.Command {
	var prune bool
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Define users as a file does",
		Long: `Create or replace the users of a file from replctl user export, or from ACL SAVE of Redis. A line for the
user default is ignored. An export also names the users of the ACL file that were removed, and its
import removes them. In each group, either all users change or none.`,
		Example: "  replctl user import users.saved --prune",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			changes, err := readUserFile(args[0])
			if err != nil {
				return err
			}
			return a.withGroups(cmd.Context(), func(ctx context.Context, groups []admin.Group) error {
				if prune {
					if changes, err = withOthersDeleted(ctx, groups, changes); err != nil {
						return err
					}
				}
				return a.changeUsers(ctx, groups, "changed", changes...)
			})
		},
	}
	cmd.Flags().BoolVar(&prune, "prune", false, "also remove the replicated users that the file lacks")
	return cmd
}

// readUserFile returns the changes that define the users of an ACL file.
func readUserFile(path string) (changes []admin.UserChange, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(textfile.ToUTF8(text)), "\n")
	isExport := strings.TrimSpace(lines[0]) == exportHeader
	for i, line := range lines {
		words := strings.Fields(line)
		switch {
		case isExport && len(words) == 3 && strings.HasPrefix(line, removedPrefix):
			changes = append(changes, admin.UserChange{Name: words[2], Delete: true, EvenIfHidden: true})
		case len(words) == 0 || words[0][0] == '#':
		case words[0] != "user" || len(words) < 2:
			return nil, usageError("%s: line %d: expected: user NAME RULE...", path, i+1)
		case slices.ContainsFunc(changes, func(c admin.UserChange) bool { return c.Name == words[1] }):
			return nil, usageError("%s: line %d: user %s is defined twice", path, i+1, words[1])
		case words[1] != "default" && words[1] != layout.OverridesUser: // 0.9.0 exports that row
			if err := acl.CheckRules(words[2:]); err != nil {
				return nil, usageError("%s: line %d: %v", path, i+1, err)
			}
			rules := []string{"reset"}
			for _, rule := range words[2:] {
				rules = append(rules, acl.HashPasswordRule(rule))
			}
			changes = append(changes, admin.UserChange{Name: words[1], Rules: rules, EvenIfHidden: true})
		}
	}
	if changes == nil && !isExport {
		return nil, usageError("%s defines no users; to remove users, use replctl user remove", path)
	}
	return changes, nil
}

// withOthersDeleted adds the deletion of each user that a group has and changes lacks.
func withOthersDeleted(ctx context.Context, groups []admin.Group, changes []admin.UserChange) ([]admin.UserChange, error) {
	l, err := listUsers(ctx, groups)
	for _, u := range l.Users {
		if !slices.ContainsFunc(changes, func(c admin.UserChange) bool { return c.Name == u.Name }) {
			changes = append(changes, admin.UserChange{Name: u.Name, Delete: true, EvenIfHidden: true})
		}
	}
	return changes, err
}
