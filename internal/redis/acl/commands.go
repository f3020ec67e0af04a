package acl

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
	"strings"

	"repld/internal/redis/commands"
)

// Commands returns the ACL command and its subcommands. Clients can change replicated users; only
// the operator edits the ACL file.
func Commands() []*commands.Command {
	const base = commands.NoScript | commands.Loading | commands.Stale
	const admin = base | commands.Admin
	const change = admin | commands.Blocking | commands.Unbatched
	refused := func(name string, arity int) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: admin, Doc: "Not supported: edit the ACL file instead.", Do: cmdACLRefused}
	}
	return commands.WithDocGroup("server", []*commands.Command{
		{Name: "acl", Arity: -2, Flags: commands.NoCategories, Since: "6.0.0", Doc: "Inspects and changes users and their permissions.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			{Name: "whoami", Arity: 2, Flags: base, Doc: "Returns the user of the connection.", Do: cmdACLWhoAmI},
			{Name: "users", Arity: 2, Flags: admin, Doc: "Lists the users.", Do: cmdACLUsers},
			{Name: "list", Arity: 2, Flags: admin, Doc: "Returns the rules of each user. Password hashes of the ACL file are hidden.", Do: cmdACLList},
			{Name: "cat", Arity: -2, Flags: base, Doc: "Lists the categories, or the commands in a category.", Do: cmdACLCat},
			{Name: "getuser", Arity: 3, Flags: admin, Doc: "Describes a user. Password hashes of the ACL file are hidden.", Do: cmdACLGetUser},
			{Name: "dryrun", Arity: -4, Flags: admin, Doc: "Checks whether a user may execute a command.", Do: cmdACLDryRun},
			{Name: "genpass", Arity: -2, Flags: base, Doc: "Returns a random password.", Do: cmdACLGenPass},
			{Name: "log", Arity: -2, Flags: admin, Doc: "Lists or clears this node's recent denied commands and failed logins.", Do: cmdACLLog},
			{Name: "setuser", Arity: -3, Flags: change, Doc: "Creates or changes a replicated user, on all nodes of the group.", Do: cmdACLSetUser},
			{Name: "deluser", Arity: -3, Flags: change, Doc: "Deletes replicated users, on all nodes of the group.", Do: cmdACLDelUser},
			refused("load", 2), refused("save", 2),
			commands.HelpSubcommand("server"),
		}},
	})
}

// Host is a commands.Host that has users.
type Host interface {
	// UserName returns the name of the session's user.
	UserName() string
	// Users returns the users of the ACL file and the replicated ones, or nil if there are none. It
	// also reports whether a password for "default" is configured outside the file.
	Users() (list *List, password bool)
	// ACLLog returns the node's log and the session's user, which is nil if it is unrestricted.
	ACLLog() (*Log, *User)
	// DenyReason is [User.DenyReason] with the rules of the change feed. u is nil for a user
	// default that ACL does not define.
	DenyReason(u *User, cmd *commands.Command, args [][]byte) string
	// ChangeUsers applies rules to the named replicated users, or deletes them if rules is nil. It
	// returns the number of users that have changed, or the error for the client.
	ChangeUsers(names, rules []string) (changed int, err error)
}

// ReadsUsers reports whether the reply to cmd depends on which users exist.
func ReadsUsers(cmd *commands.Command) bool {
	switch cmd.Full {
	case "acl|users", "acl|list", "acl|getuser", "acl|dryrun":
		return true
	}
	return false
}

// ChangesUsers reports whether cmd is ACL SETUSER or ACL DELUSER.
func ChangesUsers(cmd *commands.Command) bool {
	return cmd.Full == "acl|setuser" || cmd.Full == "acl|deluser"
}

// cmdACLSetUser implements ACL SETUSER user [rule ...].
func cmdACLSetUser(c *commands.Call) error {
	name := string(c.Args[2])
	rules, err := PrepareRules(c.Shared.Table, name, c.Args[3:])
	if err != nil {
		return c.Fail(commands.SingleLine("ERR " + err.Error()))
	}
	if _, err := c.Host.(Host).ChangeUsers([]string{name}, rules); err != nil {
		return err
	}
	c.W.OK()
	return nil
}

// cmdACLDelUser implements ACL DELUSER user [user ...].
func cmdACLDelUser(c *commands.Call) error {
	var names []string
	for _, name := range c.Args[2:] {
		if string(name) == "default" {
			return c.Fail("ERR The 'default' user cannot be removed")
		}
		if isValidName(string(name)) { // no user has any other name
			names = append(names, string(name))
		}
	}
	deleted, err := c.Host.(Host).ChangeUsers(names, nil)
	if err != nil {
		return err
	}
	c.W.Int(int64(deleted))
	return nil
}

func cmdACLWhoAmI(c *commands.Call) error {
	c.W.BulkString(c.Host.(Host).UserName())
	return nil
}

// allRules returns the names and rules of all users in file order. If the file does not define
// "default", that user comes first.
func allRules(c *commands.Call) (names, rules []string) {
	a, _ := c.Host.(Host).Users()
	if a == nil || a.Users["default"] == nil {
		names, rules = []string{"default"}, []string{"user default on ~* +@all"}
	}
	if a != nil {
		for _, n := range a.Names {
			names, rules = append(names, n), append(rules, a.Users[n].Rules)
		}
	}
	return names, rules
}

func cmdACLUsers(c *commands.Call) error {
	names, _ := allRules(c)
	writeStrings(c, names)
	return nil
}

func cmdACLList(c *commands.Call) error {
	_, rules := allRules(c)
	writeStrings(c, rules)
	return nil
}

func writeStrings(c *commands.Call, all []string) {
	c.W.Array(len(all))
	for _, s := range all {
		c.W.BulkString(s)
	}
}

func cmdACLCat(c *commands.Call) error {
	if len(c.Args) > 3 {
		return c.FailSubArity()
	}
	var out []string
	c.Shared.Table.Each(func(cmd *commands.Command) {
		for _, cat := range cmd.Categories() {
			switch {
			case !c.Shared.Enabled(cmd.Module):
			case len(c.Args) == 2 && !slices.Contains(out, cat[1:]):
				out = append(out, cat[1:])
			case len(c.Args) == 3 && c.ArgIs(2, cat[1:]):
				out = append(out, cmd.Full)
			}
		}
	})
	if len(out) == 0 {
		return c.Fail("ERR Unknown category '" + commands.TruncateArg(c.Args[2]) + "'")
	}
	writeStrings(c, out)
	return nil
}

// lookupUser finds a user by name. The result all is true for a "default" user that is not in the
// file, and therefore has all permissions.
func lookupUser(c *commands.Call, name []byte) (u *User, all bool) {
	if a, _ := c.Host.(Host).Users(); a != nil {
		u = a.Users[string(name)]
	}
	return u, u == nil && string(name) == "default"
}

func cmdACLGetUser(c *commands.Call) error {
	u, all := lookupUser(c, c.Args[2])
	d := Description{Flags: []string{"on", "nopass"}, Commands: "+@all", Keys: "~*", Channels: "&*"}
	switch _, password := c.Host.(Host).Users(); {
	case u != nil:
		d = u.Describe()
	case !all:
		c.W.Null()
		return nil
	case password:
		d.Flags, d.Passwords = d.Flags[:1], []string{"***"}
	}
	c.W.Map(6)
	c.W.BulkString("flags")
	c.W.Set(len(d.Flags))
	for _, f := range d.Flags {
		c.W.BulkString(f)
	}
	c.W.BulkString("passwords")
	writeStrings(c, d.Passwords)
	for _, part := range [][2]string{{"commands", d.Commands}, {"keys", d.Keys}, {"channels", d.Channels}} {
		c.W.BulkString(part[0])
		c.W.BulkString(part[1])
	}
	c.W.BulkString("selectors")
	c.W.Array(0)
	return nil
}

// cmdACLDryRun implements ACL DRYRUN user command [arg ...]. It does not execute the command.
func cmdACLDryRun(c *commands.Call) error {
	u, all := lookupUser(c, c.Args[2])
	args := c.Args[3:]
	cmd, _ := c.Shared.Table.Lookup(args)
	switch {
	case u == nil && !all:
		return c.Fail("ERR User '" + commands.TruncateArg(c.Args[2]) + "' not found")
	case cmd == nil:
		return c.Fail("ERR Command '" + commands.TruncateArg(args[0]) + "' not found")
	case !cmd.ArityOK(len(args)):
		return c.Fail("ERR wrong number of arguments for '" + cmd.Full + "' command")
	}
	if text := c.Host.(Host).DenyReason(u, cmd, args); text != "" {
		c.W.BulkString("T" + strings.TrimPrefix(text, "NOPERM t"))
		return nil
	}
	c.W.OK()
	return nil
}

// cmdACLGenPass implements ACL GENPASS [bits]. It returns that many random bits (default 256) in
// hexadecimal.
func cmdACLGenPass(c *commands.Call) error {
	bits := int64(256)
	if len(c.Args) > 3 {
		return c.FailSubArity()
	}
	if len(c.Args) == 3 {
		var err error
		if bits, err = c.IntArg(2); err != nil {
			return err
		}
		if bits <= 0 || bits > 4096 {
			return c.Fail("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
		}
	}
	random := make([]byte, (bits+7)/8)
	_, _ = rand.Read(random) // never fails
	c.W.BulkString(hex.EncodeToString(random)[:(bits+3)/4])
	return nil
}

func cmdACLRefused(c *commands.Call) error {
	return c.Fail("ERR clients cannot load or save the ACL file: edit client.acl_file and run replctl reload. Replicated users need no saving")
}
