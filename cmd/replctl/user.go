package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/operate/setup"
	"repld/internal/redis/acl"
)

const userHelp = `Manage replicated users: the logins that a group stores and applies on all of its nodes. They need
client.replicated_users. Once a command has changed or removed a user, its line in client.acl_file has
no effect.

Each command covers all groups, unless --group selects one. When it returns, no node uses the former
definition of a user. If it fails for some groups, repeat it: every command is safe to repeat.`

const formerUsersHelp = "take the replicated users back to the target too, so that revoked passwords work again"

func (a *app) userCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "user", Short: "List, add and remove users, and rotate their passwords", Long: userHelp,
		Example: "  replctl user add billing --password-file billing.password\n  replctl user list",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.userListCmd(), a.userAddCmd(), a.userSetCmd(), a.userRotateCmd(), a.userRemoveCmd(),
		a.userAdoptCmd(), a.userExportCmd(), a.userImportCmd())
	return cmd
}

func (a *app) userAddCmd() *cobra.Command {
	var file, rules, dir string
	var readOnly, folderOnly bool
	cmd := &cobra.Command{
		Use: "add NAME", Short: "Add a user",
		Long: `Add a user with the password in --password-file. If that file does not exist, it is created with a
random password. Without --rules, the user gets the permissions of a user of replctl init: all keys and
channels, but no administration. An existing user with another definition is refused.

With --dir, first write DIR/users/NAME as replctl init does: a password, certificates and
connection.env. If no node is reachable from that machine, add --folder-only, and then pass the
folder's password in --password-file on a node.`,
		Example: "  replctl user add billing --password-file billing.password\n" +
			"  replctl user add cart --password-file cart.password --rules '~cart:* +@read +@write +@connection -@dangerous'",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (dir != "" && file != "") || (folderOnly && dir == "") {
				return usageError("--dir replaces --password-file, and --folder-only needs it")
			}
			role := setup.RoleWrite
			if readOnly {
				role = setup.RoleRead
			}
			words, err := permissionRules(cmp.Or(rules, role.ACLRules()))
			if err != nil {
				return err
			}
			if dir != "" && !folderOnly {
				check := func(ctx context.Context, groups []admin.Group) error { return checkFolder(ctx, dir, groups) }
				if err := a.withGroups(cmd.Context(), check); err != nil {
					return err
				}
			}
			if dir != "" {
				user := setup.User{Name: args[0], Role: role}
				folder, existed, err := setup.AddUser(dir, user)
				if err == nil && existed {
					if folderOnly {
						a.warn(folder + " is kept; if its password was revoked, delete it")
					} else {
						err = a.refuseStaleFolder(cmd.Context(), user.Name, folder)
					}
				}
				if err != nil {
					return err
				}
				file = filepath.Join(folder, setup.PasswordFile)
				fmt.Fprintf(a.err, "give the application the folder %s\n", folder)
			}
			if folderOnly {
				return nil
			}
			return a.withGroups(cmd.Context(), func(ctx context.Context, groups []admin.Group) error {
				hash, err := a.passwordHash(file, createIfMissing)
				if err != nil {
					return err
				}
				change := admin.UserChange{Name: args[0], Rules: append([]string{"reset", "on", "#" + hash}, words...), MustBeNew: true}
				return a.changeUsers(ctx, groups, "added", change)
			})
		},
	}
	registerPasswordFile(cmd, &file)
	cmd.Flags().StringVar(&rules, "rules", "", "the user's permissions, as ACL `rules`")
	cmd.Flags().BoolVar(&readOnly, "read-only", false, "allow only reading all keys and subscribing")
	cmd.Flags().StringVar(&dir, "dir", "", "`folder` of replctl init in which to write the user's files")
	cmd.Flags().BoolVar(&folderOnly, "folder-only", false, "with --dir, contact no node")
	cmd.MarkFlagsMutuallyExclusive("rules", "read-only")
	return cmd
}

// refuseStaleFolder refuses the folder of a user whom no group has.
func (a *app) refuseStaleFolder(ctx context.Context, name, folder string) error {
	return a.withGroups(ctx, func(ctx context.Context, groups []admin.Group) error {
		l, err := listUsers(ctx, groups)
		isUser := func(u listedUser) bool { return u.Name == name }
		if slices.ContainsFunc(l.Users, isUser) || slices.Contains(l.InFile, name) {
			return nil
		}
		if err != nil {
			return err
		}
		return admin.RefusedErrorf("%s exists, but the user does not, so its password may have "+
			"been revoked: delete the folder to get a new one, or replace --dir with "+
			"--password-file %s to keep it", folder, filepath.Join(folder, setup.PasswordFile))
	})
}

// permissionRules splits --rules. It refuses passwords, which must not be on a command line, and so
// also the rules that remove all passwords.
func permissionRules(text string) ([]string, error) {
	rules := strings.Fields(text)
	if len(rules) == 0 || slices.ContainsFunc(rules, admin.IsPasswordRule) {
		return nil, usageError("--rules takes ACL rules other than passwords; give those in --password-file of replctl user add or rotate")
	}
	for _, rule := range rules {
		if slices.Contains([]string{"reset", "resetpass", "nopass"}, strings.ToLower(rule)) {
			return nil, usageError("--rules: %s would remove the user's passwords; to start without permissions, use "+
				"'resetkeys resetchannels -@all', and to replace a password, replctl user rotate", rule)
		}
	}
	if err := acl.CheckRules(rules); err != nil {
		return nil, usageError("--rules: %v", err)
	}
	return rules, nil
}

func (a *app) userSetCmd() *cobra.Command {
	var rules string
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Change the permissions of a user",
		Long: `Apply ACL rules to an existing user, as ACL SETUSER does. If its permissions change, its connections are
closed.`,
		Example: "  replctl user set cart --rules 'resetkeys ~stock:* -keys'\n  replctl user set cart --rules off",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			words, err := permissionRules(rules)
			if err != nil {
				return err
			}
			return a.changeUsersEverywhere(cmd.Context(), "changed", admin.UserChange{Name: args[0], Rules: words, MustExist: true})
		},
	}
	cmd.Flags().StringVar(&rules, "rules", "", "the ACL `rules` to apply")
	return cmd
}

func (a *app) userRemoveCmd() *cobra.Command {
	var useFile bool
	cmd := &cobra.Command{
		Use: "remove NAME...", Short: "Remove users and close their connections",
		Long: `Remove replicated users, or users of the ACL file. A line of that name in a node's file has no effect
afterwards. The exit code is 3 if a node still admits one of them, or did not answer.`,
		Example: "  replctl user remove billing",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var changes []admin.UserChange
			for _, name := range args {
				if name == "default" {
					return usageError("the user default cannot be removed; change client.password_file or client.acl_file")
				}
				changes = append(changes, admin.UserChange{Name: name, Delete: true, UseFile: useFile, EvenIfHidden: true})
			}
			return a.changeUsersEverywhere(cmd.Context(), "removed", changes...)
		},
	}
	cmd.Flags().BoolVar(&useFile, "use-file", false,
		"let the user's line in each node's ACL file apply again, with whatever password it has")
	return cmd
}

func (a *app) userAdoptCmd() *cobra.Command {
	return &cobra.Command{
		Use: "adopt NAME...", Short: "Turn users of the ACL file into replicated users",
		Long: `Copy users, with their passwords and permissions, from the active's client.acl_file into the group.
Their connections stay open. Their lines in the files then have no effect, and you can remove them. The
exit code is 3 if a node did not answer.`,
		Example: "  replctl user adopt app report",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var changes []admin.UserChange
			for _, name := range args {
				changes = append(changes, admin.UserChange{Name: name, FromFile: true, EvenIfHidden: true})
			}
			return a.changeUsersEverywhere(cmd.Context(), "adopted", changes...)
		},
	}
}

func (a *app) changeUsersEverywhere(ctx context.Context, done string, changes ...admin.UserChange) error {
	return a.withGroups(ctx, func(ctx context.Context, groups []admin.Group) error {
		return a.changeUsers(ctx, groups, done, changes...)
	})
}

// groupChange is the outcome of a change in one group.
type groupChange struct {
	Group    string   `json:"group"`
	Changed  []string `json:"changed"`
	Warnings []string `json:"warnings,omitempty"`
	Error    string   `json:"error,omitempty"`
}

// changeUsers makes the changes in each group, also after one has failed, and prints the outcomes.
// done is the verb for a user who has changed.
func (a *app) changeUsers(ctx context.Context, groups []admin.Group, done string, changes ...admin.UserChange) error {
	if err := checkCommandRules(ctx, groups, changes); err != nil {
		return err
	}
	outcomes, failed, code := make([]groupChange, len(groups)), 0, exitOK
	results, errs := admin.ChangeUsers.CallGroups(ctx, groups, admin.ChangeUsersRequest{Changes: changes})
	wantsFile := slices.ContainsFunc(changes, func(c admin.UserChange) bool { return c.FromFile || c.UseFile })
	// A silent node goes on obeying its line until it reaches an active.
	overrides := slices.ContainsFunc(changes, func(c admin.UserChange) bool { return c.Delete || c.FromFile })
	usesFile := slices.ContainsFunc(changes, func(c admin.UserChange) bool { return c.UseFile })
	degraded := false
	for i, r := range results {
		for j := range r.Nodes {
			if usesFile {
				r.Nodes[j].InFile = nil // as it was asked for
			}
		}
		o := groupChange{Group: groups[i].Name, Changed: append([]string{}, r.Changed...), Warnings: nodeWarnings(r.Nodes)}
		degraded = degraded || (!wantsFile && o.Warnings != nil) || (overrides && len(r.Silent) > 0)
		for _, node := range r.Silent {
			o.Warnings = append(o.Warnings, fmt.Sprintf("node %s did not answer, so its client.acl_file was not checked: "+
				"repeat the command when it is back", node))
		}
		if errs[i] != nil {
			o.Error, failed, code = errs[i].Error(), failed+1, cmp.Or(code, exitCodeOf(errs[i]))
		}
		outcomes[i] = o
	}
	if len(groups) == 1 && failed == 1 {
		return errs[0]
	}
	if failed == 0 && done == "removed" {
		a.warnOfUnknownUsers(changes, results)
	}
	err := a.emit(map[string]any{"groups": outcomes}, func(w io.Writer) { groupChangesText(w, outcomes, done) })
	switch {
	case err != nil:
		return err
	case failed == len(groups):
		return &exitCodeError{code, fmt.Errorf("the command failed in all %d groups", failed)}
	case failed > 0:
		return fmt.Errorf("the command failed in %d of %d groups, so their users may differ: repeat it. If a group "+
			"lacks the user (see replctl user list), first export the users of another with --group and import them", failed, len(groups))
	case degraded:
		return exitSilently(exitDegraded)
	}
	return nil
}

// checkCommandRules has the first group that can do so check the rules that name commands.
func checkCommandRules(ctx context.Context, groups []admin.Group, changes []admin.UserChange) error {
	if !slices.ContainsFunc(changes, func(c admin.UserChange) bool { return len(c.Rules) > 0 }) {
		return nil
	}
	req := admin.ChangeUsersRequest{Changes: changes}
	for _, g := range groups {
		_, err := admin.CheckUserRules.Call(ctx, g.Client, req, nil)
		if err == nil {
			break
		}
		if admin.CodeOf(err) == admin.CodeRefused {
			return usageError("%v", err)
		}
	}
	return nil
}

// warnOfUnknownUsers names the users to delete that no group had. That is no error, so that the
// command can be repeated.
func (a *app) warnOfUnknownUsers(changes []admin.UserChange, results []admin.ChangeUsersResult) {
	for _, c := range changes {
		had := func(r admin.ChangeUsersResult) bool { return slices.Contains(r.Changed, c.Name) }
		if c.Delete && !slices.ContainsFunc(results, had) {
			a.warn("there is no replicated user " + c.Name + "; see replctl user list")
		}
	}
}

// nodeWarnings names the nodes on which a change has no effect.
func nodeWarnings(nodes []admin.NodeUsers) (warnings []string) {
	for _, n := range nodes {
		if n.Off {
			warnings = append(warnings, fmt.Sprintf("node %s admits no replicated users: set client.replicated_users and restart it", n.Node))
		}
		if len(n.InFile) > 0 {
			warnings = append(warnings, fmt.Sprintf("node %s still takes %s from client.acl_file: edit that file and reload",
				n.Node, strings.Join(n.InFile, ", ")))
		}
	}
	return warnings
}

func groupChangesText(w io.Writer, outcomes []groupChange, done string) {
	for _, o := range outcomes {
		prefix, text := "", "nothing needed to change"
		if len(outcomes) > 1 {
			prefix = "group " + o.Group + ": "
		}
		if o.Error != "" {
			text = "FAILED: " + o.Error
		} else if len(o.Changed) > 0 {
			text = done + " " + strings.Join(o.Changed, ", ")
		}
		lines := append([]string{text}, o.Warnings...)
		if o.Error == "" && len(o.Changed) == 0 && len(o.Warnings) > 0 {
			lines = append(lines[1:], "the replicated users are unchanged")
		}
		for _, line := range lines {
			fmt.Fprintln(w, escape.Line(prefix+line))
		}
	}
}
