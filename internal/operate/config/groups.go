package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"repld/internal/base/datadir"

	"gopkg.in/yaml.v3"
)

// DefaultGroup is the name of the only group if the file has no groups list.
const DefaultGroup = "default"

// maxGroups is the maximum length of the groups list.
const maxGroups = 64

var (
	// processWideKeys lists the settings that all groups share.
	ofProcess = []string{
		"cluster", "node", "listen", "announce", "peers", "join", "insecure", "role", "tls.", "admin.", "log.", "stop.", "heartbeat.listen", "limits.processors", "client.allow_shutdown",
		"sentinel.listen", "sentinel.announce", "sentinel.password_file", "sentinel.tls_",
	}
	// uniquePerGroupKeys lists the settings that must differ between groups. At the top level of
	// the file they apply to the default group.
	ofOneGroup = []string{"data", "client.socket", "client.tcp", "client.address_from", "sentinel.name", "token.path"}
	// sharedBudgets maps the sizes and rates that are divided equally among groups to the minimum
	// share of a group.
	divided = map[string]Size{
		"state.cache": 1 << 20, "state.memtable": 4 << 20, "wal.segment_size": 4 << 20, "wal.retain": 32 << 20, "wal.memory_tail": 1 << 20, "disk.reserve": 16 << 20, "limits.queue_bytes": 8 << 20,
		"limits.bulk_rate": 1, "limits.digest_rate": 1, "scrub.rate": 1, "verify.rate": 1, "archive.rate": 1, "ship.rate": 1, "checkpoints.bytes": 1,
	}
)

// groupEntry is one entry of the groups list.
type entry struct {
	Name  string   `key:"name"`
	Nodes []string `key:"nodes"` // data nodes; all other nodes are witnesses of the group
	file  *file
}

// GroupConfigs returns the settings of each group of the process.
func (c *Config) Each() []*Config {
	if c.listed == nil {
		return []*Config{c}
	}
	return c.Groups
}

// GroupNames returns the names of all groups.
func (c *Config) GroupNames() (names []string) {
	for _, g := range c.Each() {
		names = append(names, g.Group)
	}
	return names
}

// ForGroup returns the settings of a group. "" selects the only group or the default group.
func (c *Config) Of(group string) (*Config, error) {
	all := c.Each()
	for _, g := range all {
		if g.Group == cmp.Or(group, DefaultGroup) || group == "" && len(all) == 1 {
			return g, nil
		}
	}
	return nil, fmt.Errorf("specify one of the configured groups: %s", strings.Join(c.GroupNames(), ", "))
}

// loadGroups builds each group's settings by applying its entry on top of c.
func (c *Config) loadGroups(in *file, o LoadOptions, p *problems) {
	c.listed = in.groups
	entries := readEntries(in, p)
	for _, e := range entries {
		own := &problems{unread: maps.Clone(p.unread)}
		g := c.group(e, len(entries), o, own)
		g.finish(o, own)
		c.Groups = append(c.Groups, g)
		p.list, p.unwise, c.Warnings = union(p.list, own.list), union(p.unwise, own.unwise), union(c.Warnings, g.Warnings)
		c.Sentinel.Password = g.Sentinel.Password
	}
	c.complete()
	c.checkGroups(in.at(in.groups), p)
}

// union appends the elements of more that all lacks, so that a problem shared by several groups is
// reported once.
func union[T comparable](all, more []T) []T {
	for _, x := range more {
		if !slices.Contains(all, x) {
			all = append(all, x)
		}
	}
	return all
}

func readEntries(in *file, p *problems) (all []entry) {
	list := in.groups
	if list.Kind != yaml.SequenceNode || len(list.Content) == 0 || len(list.Content) > maxGroups {
		p.add("groups", in.at(list), "has to be a list of 1 to %d entries like {name: orders}", maxGroups)
		return nil
	}
	for _, item := range list.Content {
		e := entry{file: newFile(in.name)}
		own := appendFields(nil, "", reflect.ValueOf(&e).Elem())
		e.file.walk(item, "", append(fields(&Config{}), own...), p)
		for _, f := range own {
			if n := e.file.nodes[f.key]; n != nil {
				f.setNode(n, e.file, p)
			}
		}
		for key, n := range e.file.nodes {
			if among(key, ofProcess) {
				p.add(key, in.at(n), "is the same for all groups: set it outside of groups")
			}
		}
		switch {
		case e.file.groups != nil:
			p.add("groups", in.at(item), "groups cannot be nested")
		case !clusterPattern.MatchString(e.Name):
			p.add("groups", in.at(item), "name %q is not a valid name (a-z, 0-9 and -, at most 32 characters)", e.Name)
		case slices.ContainsFunc(all, func(x entry) bool { return x.Name == e.Name }):
			p.add("groups", in.at(item), "%s is listed twice", e.Name)
		default:
			all = append(all, e)
		}
	}
	return all
}

// group returns the settings for entry e. groups is the total number of groups.
func (c *Config) group(e entry, groups int, o LoadOptions, p *problems) *Config {
	g := new(*c)
	g.Group, g.Groups, g.listed, g.Warnings, g.sources, g.Peers = e.Name, nil, nil, nil, maps.Clone(c.sources), slices.Clone(c.Peers)
	g.Admin.Socket = orPath(c.Admin.Socket, c.Data, "admin.sock")
	for _, f := range fields(g) {
		if least, is := divided[f.key]; is {
			all := f.value.Int()
			f.value.SetInt(min(all, max(all/int64(groups), int64(least))))
		}
	}
	if e.Name != DefaultGroup && c.Data != "" {
		g.forget(ofOneGroup)
		g.Data = filepath.Join(c.Data, datadir.Other+e.Name)
		g.Client.Socket = filepath.Join(filepath.Dir(orPath(c.Client.Socket, c.Data, "client.sock")), e.Name+".sock")
	}
	g.take(e.file, func(string) bool { return true }, p)
	g.place(e, p)
	g.Placed = e.Nodes != nil
	g.readJoined(o, p)
	if g.Role == RoleWitness { // lets all nodes use the same groups list
		g.forget(append([]string{"mode", "apply_delay"}, ofData...))
	} else if g.Client.TCP == "" { // these settings are meant for other groups' ports
		g.forget([]string{"client.tls_", "client.insecure"})
	}
	return g
}

// resetToDefaults resets the given settings to their defaults.
func (c *Config) forget(keys []string) {
	for _, f := range fields(c) {
		if among(f.key, keys) {
			f.value.SetZero()
			c.sources[f.key] = source{kind: "default"}
			c.set(f, f.def, c.sources[f.key], nil, &problems{unread: map[string]bool{}})
		}
	}
}

// assignRoles sets each peer's role and client address for a group.
func (c *Config) place(e entry, p *problems) {
	for _, name := range e.Nodes {
		if !hasPeer(c.DataNodes(), name) && len(c.Join) == 0 {
			p.add("nodes", e.file.at(e.file.nodes["nodes"]), "%q is not among the peers that hold data", name)
		}
	}
	for i := range c.Peers {
		peer := &c.Peers[i]
		if e.Nodes != nil && !slices.Contains(e.Nodes, peer.Name) {
			peer.Role, peer.Mode = RoleWitness, ""
			if peer.Name == c.Node {
				c.Role = RoleWitness
			}
		}
		if e.Name != DefaultGroup {
			peer.Client = atPortOf(peer.Client, c.Client.TCP)
		}
	}
}

// withPortOf returns the host of addr with the port of other, or "" if either is missing.
func atPortOf(addr, other string) string {
	host, _, _ := net.SplitHostPort(addr)
	_, port, _ := net.SplitHostPort(other)
	if host == "" || port == "" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// checkGroups rejects groups with conflicting settings, and a list that would leave existing data
// unserved.
func (c *Config) checkGroups(at source, p *problems) {
	owners := map[[2]string]string{}
	for _, g := range c.Groups {
		for _, f := range fields(g) {
			what := [2]string{f.key, f.value.String()}
			if f.key == "sentinel.name" && g.Sentinel.Listen != "" {
				what[1] = g.SentinelName()
			}
			if other, taken := owners[what]; taken && what[1] != "" && among(f.key, ofOneGroup) {
				p.add(f.key, at, "groups %s and %s both have %s", other, g.Group, what[1])
			}
			owners[what] = g.Group
		}
	}
	if len(c.Groups) == 0 || slices.Contains(c.GroupNames(), DefaultGroup) {
		return
	}
	if _, err := os.Stat(filepath.Join(c.Data, "groups", DefaultGroup)); err == nil {
		p.add("groups", at, "%s holds the group default, which would not be served: add {name: default} to the list", c.Data)
	}
	for _, key := range []string{"client.tcp", "client.address_from", "sentinel.name", "token.path"} {
		if c.sources[key].kind != "default" {
			c.wrong(p, key, "applies to a single group: move it into that group's entry")
		}
	}
}
