package server

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
	"strings"

	"repld/internal/redis/acl"
	"repld/internal/redis/commands"
)

// aclCommands show who may do what. The ACL file is the operator's: nothing is changed by clients.
func aclCommands() []*commands.Command {
	const base = commands.NoScript | commands.Loading | commands.Stale
	const admin = base | commands.Admin
	refused := func(name string, arity int) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: admin, Doc: "Refused: the ACL file is the operator's.", Do: own(cmdACLRefused)}
	}
	return commands.InGroup("server", []*commands.Command{
		{Name: "acl", Arity: -2, Flags: commands.NoCats, Since: "6.0.0", Doc: "Users and what they may do.", Do: commands.Container, Subs: []*commands.Command{
			{Name: "whoami", Arity: 2, Flags: base, Doc: "Returns the user of the connection.", Do: own(cmdACLWhoAmI)},
			{Name: "users", Arity: 2, Flags: admin, Doc: "Names the users.", Do: own(cmdACLUsers)},
			{Name: "list", Arity: 2, Flags: admin, Doc: "Returns the rules of each user, passwords hidden.", Do: own(cmdACLList)},
			{Name: "cat", Arity: -2, Flags: base, Doc: "Names the categories, or the commands of one.", Do: own(cmdACLCat)},
			{Name: "getuser", Arity: 3, Flags: admin, Doc: "Describes a user, passwords hidden.", Do: own(cmdACLGetUser)},
			{Name: "dryrun", Arity: -4, Flags: admin, Doc: "Says whether a user may execute a command.", Do: own(cmdACLDryRun)},
			{Name: "genpass", Arity: -2, Flags: base, Doc: "Returns a random password.", Do: own(cmdACLGenPass)},
			refused("setuser", -3), refused("deluser", -3), refused("load", 2), refused("save", 2),
			commands.Help("server"),
		}},
	})
}

func (s *Session) userName() string {
	if s.user == nil {
		return "default"
	}
	return s.user.Name
}

func cmdACLWhoAmI(c *call) error {
	c.W.BulkString(c.s.userName())
	return nil
}

// aclRules are the users in the order of the file, "default" before them if it is not in it.
func (c *call) aclRules() (names, rules []string) {
	a := c.s.srv.acl.Load()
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

func cmdACLUsers(c *call) error {
	names, _ := c.aclRules()
	c.bulks(names)
	return nil
}

func cmdACLList(c *call) error {
	_, rules := c.aclRules()
	c.bulks(rules)
	return nil
}

func (c *call) bulks(all []string) {
	c.W.Array(len(all))
	for _, s := range all {
		c.W.BulkString(s)
	}
}

func cmdACLCat(c *call) error {
	if len(c.Args) > 3 {
		return c.FailArity()
	}
	var out []string
	c.s.srv.home.Table.Each(func(cmd *commands.Command) {
		for _, cat := range cmd.Categories() {
			switch {
			case len(c.Args) == 2 && !slices.Contains(out, cat[1:]):
				out = append(out, cat[1:])
			case len(c.Args) == 3 && c.Is(2, cat[1:]):
				out = append(out, cmd.Full)
			}
		}
	})
	if len(out) == 0 {
		return c.Fail("ERR Unknown category '" + commands.Short(c.Args[2]) + "'")
	}
	c.bulks(out)
	return nil
}

// aclUser is a user by its name; all is true for "default" if it is not in the file: then it may do everything.
func (c *call) aclUser(name []byte) (u *acl.User, all bool) {
	if a := c.s.srv.acl.Load(); a != nil {
		u = a.Users[string(name)]
	}
	return u, u == nil && string(name) == "default"
}

func cmdACLGetUser(c *call) error {
	u, all := c.aclUser(c.Args[2])
	d := acl.Description{Flags: []string{"on", "nopass"}, Commands: "+@all", Keys: "~*", Channels: "&*"}
	switch {
	case u != nil:
		d = u.Describe()
	case !all:
		c.W.Null()
		return nil
	case c.s.srv.password() != "":
		d.Flags, d.Passwords = d.Flags[:1], []string{"***"}
	}
	c.W.Map(6)
	c.W.BulkString("flags")
	c.W.Set(len(d.Flags))
	for _, f := range d.Flags {
		c.W.BulkString(f)
	}
	c.W.BulkString("passwords")
	c.bulks(d.Passwords)
	for _, part := range [][2]string{{"commands", d.Commands}, {"keys", d.Keys}, {"channels", d.Channels}} {
		c.W.BulkString(part[0])
		c.W.BulkString(part[1])
	}
	c.W.BulkString("selectors")
	c.W.Array(0)
	return nil
}

// cmdACLDryRun is ACL DRYRUN user command …: nothing is executed.
func cmdACLDryRun(c *call) error {
	u, all := c.aclUser(c.Args[2])
	args := c.Args[3:]
	cmd, _ := c.s.srv.home.Table.Lookup(args)
	switch {
	case u == nil && !all:
		return c.Fail("ERR User '" + commands.Short(c.Args[2]) + "' not found")
	case cmd == nil:
		return c.Fail("ERR Command '" + commands.Short(args[0]) + "' not found")
	case !cmd.ArityOK(len(args)):
		return c.Fail("ERR wrong number of arguments for '" + cmd.Full + "' command")
	}
	if u != nil {
		if text := u.Refuses(c.s.srv.home.Table, cmd, args); text != "" {
			c.W.BulkString("T" + strings.TrimPrefix(text, "NOPERM t"))
			return nil
		}
	}
	c.W.OK()
	return nil
}

// cmdACLGenPass is ACL GENPASS [bits]: hexadecimal digits of so many random bits, 256 if it is not said.
func cmdACLGenPass(c *call) error {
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

func cmdACLRefused(c *call) error {
	return c.Fail("ERR users are not changed by clients: the operator edits client.acl_file and has the node read it again")
}
