package config

import (
	"fmt"
	"io/fs"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"repld/internal/base/secret"
	"repld/internal/operate/settings"
)

// EffectiveYAML returns the effective settings as YAML that Load accepts, each with a comment that
// names its source. Passwords are stored in separate files and are never included.
func (c *Config) EffectiveYAML() ([]byte, error) { return c.yamlOf(fields(c)) }

// ExplicitYAML is like [Config.EffectiveYAML], but omits the settings that nothing has set.
func (c *Config) ExplicitYAML() ([]byte, error) {
	isDefault := func(f field) bool { return c.sources[f.Key].kind == "default" }
	return c.yamlOf(slices.DeleteFunc(fields(c), isDefault))
}

func (c *Config) yamlOf(all []field) ([]byte, error) {
	root, idle := &yaml.Node{Kind: yaml.MappingNode}, c.unusedSettings()
	for _, f := range all {
		n := f.yamlNode()
		if c.fromInvitation(f.Key) || (c.groupsYAML != nil || len(c.Join) > 0) && c.sources[f.Key].kind == "default" {
			// An explicit value would override the one derived from the cluster or for a group.
			continue
		}
		if n == nil || (f.Key == "sync.shrink_after" && c.Sync.ShrinkAfter == 0) || (idle[f.Key] != "" && c.sources[f.Key].kind == "default") {
			continue // Load would reject an explicit value
		}
		if f.Key == "sync.k" && c.awaitsFirstStandby() {
			continue // likewise
		}
		into := root
		section, name, nested := strings.Cut(f.Key, ".")
		if nested {
			into = ensureChildMapping(root, section)
		} else {
			name = f.Key
		}
		comment := c.sources[f.Key].String()
		if c.sources[f.Key].kind == "default" {
			comment = "default"
		}
		if n.Kind == yaml.ScalarNode {
			n.LineComment = comment
		}
		key := &yaml.Node{Kind: yaml.ScalarNode, Value: name}
		if n.Kind != yaml.ScalarNode {
			key.HeadComment = comment
		}
		into.Content = append(into.Content, key, n)
	}
	if c.groupsYAML != nil {
		root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: "groups"}, withoutSecrets(c.groupsYAML))
	}
	text, err := yaml.Marshal(root)
	if err != nil {
		return nil, fmt.Errorf("print configuration: %w", err)
	}
	return text, nil
}

// withoutSecrets returns a copy of n without comments and without passwords in URLs.
func withoutSecrets(n *yaml.Node) *yaml.Node {
	out := &yaml.Node{Kind: n.Kind, Style: n.Style, Tag: n.Tag, Value: secret.RedactURL(n.Value)}
	for _, inner := range n.Content {
		out.Content = append(out.Content, withoutSecrets(inner))
	}
	return out
}

// ensureChildMapping returns the mapping called name in n, appended when it is not there yet.
func ensureChildMapping(n *yaml.Node, name string) *yaml.Node {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return n.Content[i+1]
		}
	}
	m := &yaml.Node{Kind: yaml.MappingNode}
	n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, m)
	return m
}

// yamlNode returns the field's value in YAML, nil when it is empty.
func (f field) yamlNode() *yaml.Node {
	scalar := func(text, tag string) *yaml.Node {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: text, Tag: tag}
	}
	switch v := f.Value.Interface().(type) {
	case time.Duration:
		return scalar(v.String(), "!!str")
	case settings.Size:
		return scalar(v.String(), "")
	case fs.FileMode:
		return &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprintf("%04o", v), Tag: "!!int"}
	case []string:
		if len(v) == 0 {
			return nil
		}
		list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, s := range v {
			list.Content = append(list.Content, scalar(secret.RedactURL(s), "!!str"))
		}
		return list
	case []int:
		if len(v) == 0 {
			return nil
		}
		list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, n := range v {
			list.Content = append(list.Content, scalar(strconv.Itoa(n), "!!int"))
		}
		return list
	case []Peer:
		return peersYAML(v)
	}
	switch f.Value.Kind() {
	case reflect.Bool:
		return scalar(strconv.FormatBool(f.Value.Bool()), "!!bool")
	case reflect.Int:
		return scalar(strconv.FormatInt(f.Value.Int(), 10), "!!int")
	default:
	}
	if f.Value.String() == "" {
		return nil
	}
	return scalar(secret.RedactURL(f.Value.String()), "!!str")
}

func peersYAML(peers []Peer) *yaml.Node {
	if len(peers) == 0 {
		return nil
	}
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, p := range peers {
		m := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		for _, kv := range [][2]string{{"name", p.Name}, {"addr", p.Addr}, {"client", p.Client}, {"heartbeat", p.Heartbeat}, {"mode", string(p.Mode)}, {"role", string(p.Role)}} {
			if kv[1] != "" {
				m.Content = append(m.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: kv[0]},
					&yaml.Node{Kind: yaml.ScalarNode, Value: kv[1], Tag: "!!str"})
			}
		}
		if len(p.More) > 0 {
			_ = m.Content[3].Encode(p.addrs()) // the value of addr; encoding strings cannot fail
		}
		list.Content = append(list.Content, m)
	}
	return list
}
