package userchange

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
)

// Rotation replaces the password of a user.
type Rotation struct {
	Groups  []admin.Group
	Partial bool // the nodes may have further groups
	User    string
	Hash    string // SHA-256 of the new password, in hexadecimal
	// Force lets [Rotation.Finish] close the connections that use another password.
	Force bool
}

// Begin returns the change that adds the password. If it has to take the user out of the ACL files
// for that, it calls moved afterwards.
func (r Rotation) Begin(ctx context.Context, moved func()) (none admin.UserChange, err error) {
	if r.User == "default" {
		return none, admin.UsageErrorf("the user default cannot be rotated; " +
			"change client.password_file or client.acl_file")
	}
	if r.isInFile(ctx) {
		if err := r.moveFromFiles(ctx); err != nil {
			return none, fmt.Errorf("nothing was rotated: %w", err)
		}
		moved()
	}
	if r.isOnlyPassword(ctx) {
		return none, fmt.Errorf("nothing was rotated: %w", r.errCurrentPassword())
	}
	return admin.UserChange{Name: r.User, Rules: []string{"#" + r.Hash}, MustExist: true}, nil
}

func (r Rotation) errCurrentPassword() error {
	return admin.RefusedErrorf("the file has the current password of %s; "+
		"name a new file in --password-file", r.User)
}

// passwords returns the hashes in a user's rules, in the order of their addition.
func passwords(rules string) (hashes []string) {
	for rule := range strings.FieldsSeq(rules) {
		if hash, ok := strings.CutPrefix(rule, "#"); ok {
			hashes = append(hashes, hash)
		}
	}
	return hashes
}

// isOnlyPassword reports whether a group has answered, and the user has just the new password in
// each one that has.
func (r Rotation) isOnlyPassword(ctx context.Context) bool {
	lists, errs := admin.ListUsers.CallGroups(ctx, r.Groups, admin.None{})
	for i, list := range lists {
		if errs[i] == nil && !slices.Equal(passwords(list.Rules(r.User)), []string{r.Hash}) {
			return false
		}
	}
	return slices.Contains(errs, nil)
}

// Finish returns the change that removes the other passwords, unless that would refuse a client.
func (r Rotation) Finish(ctx context.Context) (admin.UserChange, error) {
	err := r.checkHasPassword(ctx)
	if err == nil && !r.Force {
		err = r.checkOnlyPasswordInUse(ctx)
	}
	if err != nil {
		return admin.UserChange{}, fmt.Errorf("no password was removed: %w", err)
	}
	// The first rule fails if another rotation has removed the password since the check.
	rules := []string{"!" + r.Hash, "resetpass", "#" + r.Hash}
	return admin.UserChange{Name: r.User, Rules: rules, MustExist: true}, nil
}

// checkHasPassword refuses unless the user has the password in every group. Without Force, it must
// be the one that was added last.
func (r Rotation) checkHasPassword(ctx context.Context) error {
	lists, errs := admin.ListUsers.CallGroups(ctx, r.Groups, admin.None{})
	if err := admin.JoinGroupErrors(r.Groups, errs); err != nil {
		return err
	}
	for i, list := range lists {
		switch hashes := passwords(list.Rules(r.User)); {
		case !slices.Contains(hashes, r.Hash):
			return admin.RefusedErrorf("group %s has no user %s with this password; "+
				"run the command without --finish first", r.Groups[i].Name, r.User)
		case !r.Force && hashes[len(hashes)-1] != r.Hash:
			return admin.RefusedErrorf("in group %s, %s got another password after this one; name the "+
				"file of the new password, or keep this one with --force", r.Groups[i].Name, r.User)
		}
	}
	return nil
}

// usage is what the data nodes report about a replicated user.
type usage struct {
	others                     int      // connections with another password than the new one
	withOthers, inFile, silent []string // nodes
}

// query makes an empty change in each group.
func (r Rotation) query(ctx context.Context) ([]admin.ChangeUsersResult, []error) {
	empty := []admin.UserChange{{Name: r.User, MustExist: true, EvenIfHidden: true}}
	return admin.ChangeUsers.CallGroups(ctx, r.Groups, admin.ChangeUsersRequest{Changes: empty})
}

// askNodes sums up a query. With an error, it returns what the other groups have reported.
func (r Rotation) askNodes(ctx context.Context) (u usage, err error) {
	results, errs := r.query(ctx)
	for _, result := range results {
		u.silent = append(u.silent, result.Silent...)
		for _, n := range result.Nodes {
			if len(n.InFile) > 0 {
				u.inFile = append(u.inFile, n.Node)
			}
			for used, count := range n.Logins[r.User] {
				if used != r.Hash {
					u.others += count
					u.withOthers = append(u.withOthers, n.Node)
				}
			}
		}
	}
	return u, admin.JoinGroupErrors(r.Groups, errs)
}

// checkOnlyPasswordInUse refuses if a node has, or may have, a login with another password.
func (r Rotation) checkOnlyPasswordInUse(ctx context.Context) error {
	switch u, err := r.askNodes(ctx); {
	case err != nil:
		return err
	case len(u.inFile) > 0:
		return r.errHidden(joinNodes(u.inFile))
	case u.others > 0:
		return admin.RefusedErrorf("%s has %s with another password, on %s; "+
			"reconnect those clients with the new one, or close them with --force",
			r.User, plural.Count(uint64(u.others), "connection"), joinNodes(u.withOthers))
	case len(u.silent) > 0:
		return admin.RefusedErrorf("%s did not answer, and may have clients with another password; "+
			"repeat the command when all data nodes are up, or use --force", joinNodes(u.silent))
	}
	return nil
}

func joinNodes(nodes []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(nodes))), ", ")
}
