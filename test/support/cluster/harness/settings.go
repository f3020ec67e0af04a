package harness

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Settings maps names of settings, such as "wal.segment_size", to values. A value may be a section,
// as Settings, or a list of them, as []Settings. A nil value removes a setting or a section.
type Settings map[string]any

// ParseSettings reads settings from YAML.
func ParseSettings(text string) (s Settings, err error) {
	err = yaml.Unmarshal([]byte(text), &s)
	return s, err
}

// Peers returns the setting that makes the nodes the first members of a cluster.
func Peers(nodes ...*Node) Settings {
	var peers []Settings
	for _, n := range nodes {
		peers = append(peers, Settings{"name": n.Name, "addr": n.Addr, "role": n.role()})
	}
	return Settings{"peers": peers}
}

// Join returns the setting with which a new node finds its cluster through these members.
func Join(members ...*Node) Settings {
	var addrs []string
	for _, n := range members {
		addrs = append(addrs, n.Addr)
	}
	return Settings{"join": addrs}
}

func (n *Node) role() string {
	if n.Witness {
		return "witness"
	}
	return "data"
}

// WriteConfig replaces the configuration file. The file has [ClusterName], and the node's name,
// role, data directory, sockets and client ports. The changes are applied to that in order.
func (n *Node) WriteConfig(changes ...Settings) error {
	identity := Settings{"cluster": ClusterName, "node": n.Name, "role": n.role()}
	if n.TCP != "" && !n.Witness {
		identity["client.tcp"] = n.TCP
	}
	if n.SentinelAddr != "" {
		identity["sentinel.listen"] = n.SentinelAddr
	}
	return n.save(append([]Settings{identity, n.localSettings()}, changes...))
}

// Configure changes settings in the configuration file. The node reads them at its next start or
// reload.
func (n *Node) Configure(changes ...Settings) error {
	text, readErr := os.ReadFile(n.ConfigFile)
	present, err := ParseSettings(string(text))
	if err := errors.Join(readErr, err); err != nil {
		return n.describe("configuration", err)
	}
	return n.save(append([]Settings{present}, changes...))
}

// localSettings returns the paths and ports that keep the nodes on one machine apart, and that
// replctl init does not assign.
func (n *Node) localSettings() Settings {
	s := Settings{"data": n.Dir, "admin.socket": n.AdminSocket()}
	if n.Witness {
		return s
	}
	s["client.socket"] = n.Socket
	if n.ForwardAddr != "" {
		s["client.forward_listen"] = n.ForwardAddr
	}
	return s
}

func (n *Node) save(layers []Settings) error {
	text, err := yaml.Marshal(merged(layers...))
	if err == nil {
		err = os.WriteFile(n.ConfigFile, text, 0o600)
	}
	return n.describe("configuration", err)
}

// merged applies the layers in order, and returns the result with a section for each dotted name.
// Sections are merged, and lists are replaced.
func merged(layers ...Settings) Settings {
	result := Settings{}
	for _, layer := range layers {
		for _, name := range slices.Sorted(maps.Keys(layer)) {
			result.set(name, layer[name])
		}
	}
	return result
}

func (s Settings) set(name string, value any) {
	if section, rest, dotted := strings.Cut(name, "."); dotted {
		name, value = section, Settings{rest: value}
	}
	switch value := value.(type) {
	case nil:
		delete(s, name)
	case Settings:
		before, _ := s[name].(Settings)
		s[name] = merged(before, value)
	case []Settings:
		list := make([]Settings, len(value))
		for i, entry := range value {
			list[i] = merged(entry)
		}
		s[name] = list
	default:
		s[name] = value
	}
}
