package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"repld/internal/base/datadir"
	"repld/internal/operate/settings"
)

// DefaultGroup is the name of the only group if the file has no groups list.
const DefaultGroup = datadir.DefaultGroup

// maxGroups is the maximum length of the groups list.
const maxGroups = 64

var (
	// processWideKeys lists the settings that all groups share.
	processWideKeys = []string{
		"cluster", "node", "listen", "announce", "peers", "join", "insecure", "role", "slot_space", "tls.", "admin.", "log.", "stop.", "heartbeat.listen", "limits.processors", "client.allow_shutdown",
		"sentinel.listen", "sentinel.announce", "sentinel.password_file", "sentinel.tls_", "limits.memory",
	}
	// uniquePerGroupKeys lists the settings that must differ between groups. At the top level of
	// the file they apply to the default group.
	uniquePerGroupKeys = []string{"data", "client.socket", "client.tcp", "client.announce", "client.forward_listen", "client.address_from", "sentinel.name", "token.path"}
	// sharedBudgets maps the sizes and rates that are divided equally among groups to the minimum
	// share of a group.
	sharedBudgets = map[string]settings.Size{
		"state.cache": 1 << 20, "state.memtable": 4 << 20, "wal.segment_size": 4 << 20, "wal.retain": 32 << 20, "wal.memory_tail": 1 << 20, "disk.reserve": 16 << 20, "limits.queue_bytes": 8 << 20,
		"limits.bulk_rate": 1, "limits.digest_rate": 1, "scrub.rate": 1, "verify.rate": 1, "archive.rate": 1, "ship.rate": 1, "checkpoints.bytes": 1,
	}
)

// groupEntry is one entry of the groups list.
type groupEntry struct {
	Name  string   `key:"name"`
	Nodes []string `key:"nodes"` // data nodes; all other nodes are witnesses of the group
	// Witnesses lists the only witnesses of a sharded group.
	Witnesses []string `key:"witnesses"`
	file      *file
}

// GroupConfigs returns the settings of each group of the process.
func (c *Config) GroupConfigs() []*Config {
	if c.groupsYAML == nil {
		return []*Config{c}
	}
	return c.Groups
}

// GroupNames returns the names of all groups.
func (c *Config) GroupNames() (names []string) {
	for _, g := range c.GroupConfigs() {
		names = append(names, g.Group)
	}
	return names
}

// ForGroup returns the settings of a group. "" selects the only group or the default group.
func (c *Config) ForGroup(group string) (*Config, error) {
	all := c.GroupConfigs()
	for _, g := range all {
		if g.Group == cmp.Or(group, DefaultGroup) || group == "" && len(all) == 1 {
			return g, nil
		}
	}
	return nil, fmt.Errorf("specify one of the configured groups: %s", strings.Join(c.GroupNames(), ", "))
}

// loadGroups builds each group's settings by applying its entry on top of c.
func (c *Config) loadGroups(in *file, o LoadOptions, p *problems) {
	c.groupsYAML = in.groups
	entries := readGroupEntries(in, p)
	for _, e := range entries {
		c.AllGroups = append(c.AllGroups, e.Name)
	}
	for _, e := range entries {
		own := &problems{unparsed: maps.Clone(p.unparsed)}
		g := c.buildGroupConfig(e, len(entries), o, own)
		g.completeAndCheck(o, own)
		c.Groups = append(c.Groups, g)
		p.list, p.warnings, c.Warnings = union(p.list, own.list), union(p.warnings, own.warnings), union(c.Warnings, g.Warnings)
		c.Sentinel.Password = g.Sentinel.Password
	}
	c.deriveDefaults()
	c.checkGroups(in.sourceOf(in.groups), p)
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

func readGroupEntries(in *file, p *problems) (all []groupEntry) {
	list := in.groups
	if list.Kind != yaml.SequenceNode || len(list.Content) == 0 || len(list.Content) > maxGroups {
		p.add("groups", in.sourceOf(list), "has to be a list of 1 to %d entries like {name: orders}", maxGroups)
		return nil
	}
	for _, item := range list.Content {
		e := groupEntry{file: newFile(in.name)}
		own := fields(&e)
		e.file.indexKeys(item, "", append(fields(&Config{}), own...), p)
		for _, f := range own {
			if n := e.file.nodes[f.Key]; n != nil {
				f.setFromYAML(n, e.file, p)
			}
		}
		for key, n := range e.file.nodes {
			if matchesKey(key, processWideKeys) {
				p.add(key, in.sourceOf(n), "is the same for all groups: set it outside of groups")
			}
		}
		switch {
		case e.file.groups != nil:
			p.add("groups", in.sourceOf(item), "groups cannot be nested")
		case !clusterPattern.MatchString(e.Name):
			p.add("groups", in.sourceOf(item), "name %q is not a valid name (a-z, 0-9 and -, at most 32 characters)", e.Name)
		case slices.ContainsFunc(all, func(x groupEntry) bool { return x.Name == e.Name }):
			p.add("groups", in.sourceOf(item), "%s is listed twice", e.Name)
		default:
			all = append(all, e)
		}
	}
	return all
}

// buildGroupConfig returns the settings for entry e. groups is the total number of groups.
func (c *Config) buildGroupConfig(e groupEntry, groups int, o LoadOptions, p *problems) *Config {
	g := new(*c)
	g.Group, g.Groups, g.groupsYAML, g.Warnings, g.sources, g.Peers = e.Name, nil, nil, nil, maps.Clone(c.sources), slices.Clone(c.Peers)
	g.Admin.Socket = pathOrDefault(c.Admin.Socket, c.Data, "admin.sock")
	for _, f := range fields(g) {
		if least, is := sharedBudgets[f.Key]; is {
			all := f.Value.Int()
			f.Value.SetInt(min(all, max(all/int64(groups), int64(least))))
		}
	}
	g.fitMemtableToGroups(groups)
	if e.Name != DefaultGroup && c.Data != "" {
		g.resetToDefaults(append([]string{"slots"}, uniquePerGroupKeys...))
		g.Data = filepath.Join(c.Data, datadir.GroupDirPrefix+e.Name)
		g.Client.Socket = filepath.Join(filepath.Dir(pathOrDefault(c.Client.Socket, c.Data, "client.sock")), e.Name+".sock")
	}
	g.overlay(e.file, func(string) bool { return true }, p)
	g.assignRoles(e, p)
	g.placeGroup(e, c, p)
	g.HasNodeList = e.Nodes != nil
	g.applyStoredInvitation(o, p)
	g.groupArchive = g.Archive
	if g.Role == RoleWitness { // lets all nodes use the same groups list
		g.resetToDefaults(append([]string{"mode", "apply_delay"}, dataNodeKeys...))
	} else if g.Client.tcpListeners() == nil { // these settings are meant for other groups' ports
		g.resetToDefaults([]string{"client.tls_", "client.insecure"})
	}
	return g
}

// resetToDefaults resets the given settings to their defaults.
func (c *Config) resetToDefaults(keys []string) {
	for _, f := range fields(c) {
		if matchesKey(f.Key, keys) {
			f.Reset()
			c.sources[f.Key] = source{kind: "default"}
		}
	}
}

// assignRoles sets each peer's role and client address for a group.
func (c *Config) assignRoles(e groupEntry, p *problems) {
	for _, name := range e.Nodes {
		if !hasPeer(c.DataNodes(), name) && len(c.Join) == 0 {
			p.add("nodes", e.file.sourceOf(e.file.nodes["nodes"]), "%q is not among the peers that hold data", name)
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
			peer.Client = withPortOf(peer.Client, c.Client.TCP)
		}
	}
}

// withPortOf returns the host of addr with the port of other, or "" if either is missing.
func withPortOf(addr, other string) string {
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
			what := [2]string{f.Key, f.Value.String()}
			if f.Key == "sentinel.name" && g.Sentinel.Listen != "" {
				what[1] = g.SentinelName()
			}
			if other, taken := owners[what]; taken && what[1] != "" && matchesKey(f.Key, uniquePerGroupKeys) {
				p.add(f.Key, at, "groups %s and %s both have %s", other, g.Group, what[1])
			}
			owners[what] = g.Group
		}
	}
	if len(c.Groups) == 0 || slices.Contains(c.GroupNames(), DefaultGroup) {
		return
	}
	dir := filepath.Join(c.Data, "groups", DefaultGroup)
	if _, err := os.Stat(filepath.Join(dir, datadir.Log)); err == nil && c.Role == RoleWitness {
		p.add("groups", at, "%s holds the log of a data node: give the witness an empty data directory", c.Data)
	} else if _, err := os.Stat(dir); err == nil {
		p.add("groups", at, "%s holds the group default, which would not be served: add {name: default} to the list", c.Data)
	}
	for _, key := range []string{"slots", "client.tcp", "client.announce", "client.forward_listen", "client.address_from", "sentinel.name", "token.path"} {
		if c.sources[key].kind != "default" {
			c.reportError(p, key, "applies to a single group: move it into that group's entry")
		}
	}
}
