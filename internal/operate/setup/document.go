package setup

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// document is a configuration file that can be edited without losing its comments. The key of a
// setting is dotted, like sync.k. That of a group's setting begins with groups.NAME.
type document struct{ file yaml.Node }

func parseDocument(text []byte) (*document, error) {
	d := new(document)
	if err := yaml.Unmarshal(text, &d.file); err != nil {
		return nil, err
	}
	if len(d.file.Content) == 0 || d.root().Kind != yaml.MappingNode {
		return nil, errors.New("the file has no settings")
	}
	return d, nil
}

func (d *document) root() *yaml.Node { return d.file.Content[0] }

func (d *document) text() ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	err := errors.Join(e.Encode(&d.file), e.Close())
	return b.Bytes(), err
}

// setting is a value and its place in a document.
type setting struct {
	key                  string
	section, name, value *yaml.Node
}

// settings lists the settings in the order of the file.
func (d *document) settings() []setting { return settingsIn(d.root(), "") }

func settingsIn(section *yaml.Node, prefix string) (all []setting) {
	for pair := range slices.Chunk(section.Content, 2) {
		key, value := prefix+pair[0].Value, resolve(pair[1])
		switch {
		case value.Kind == yaml.MappingNode:
			all = append(all, settingsIn(value, key+".")...)
		case key == "groups":
			for _, g := range value.Content {
				if name := valueOf(field(g, "name")); name != "" {
					all = append(all, settingsIn(g, groupPrefix(name))...)
				}
			}
		default:
			all = append(all, setting{key, section, pair[0], value})
		}
	}
	return all
}

func groupPrefix(group string) string { return "groups." + group + "." }

// splitKey returns the group of a key, or "", and the rest of the key.
func splitKey(key string) (group, rest string) {
	rest, inGroup := strings.CutPrefix(key, "groups.")
	if inGroup {
		group, rest, _ = strings.Cut(rest, ".")
	}
	return group, rest
}

// find returns a setting, whose value is nil if the file lacks it.
func (d *document) find(key string) setting {
	for _, s := range d.settings() {
		if s.key == key {
			return s
		}
	}
	return setting{}
}

func (d *document) get(key string) *yaml.Node { return d.find(key).value }

// set adds or replaces a setting. A nil value removes it.
func (d *document) set(key string, value *yaml.Node) {
	if s := d.find(key); s.value != nil {
		setField(s.section, s.name.Value, value)
		return
	}
	if value == nil {
		return
	}
	section := d.root()
	group, rest := splitKey(key)
	if group != "" {
		groups := ensureField(section, "groups", yaml.SequenceNode)
		if section = entryNamed(groups, group); section == nil {
			section = newEntry(group)
			groups.Content = append(groups.Content, section)
		}
	}
	names := strings.Split(rest, ".")
	for _, name := range names[:len(names)-1] {
		section = ensureField(section, name, yaml.MappingNode)
	}
	setField(section, names[len(names)-1], value)
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// field returns a value of a mapping, or nil. The mapping may be nil.
func field(mapping *yaml.Node, name string) *yaml.Node {
	if mapping == nil || mapping.Kind != yaml.MappingNode {
		return nil
	}
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == name {
			return resolve(pair[1])
		}
	}
	return nil
}

// setField adds or replaces a value of a mapping. A nil value removes it.
func setField(mapping *yaml.Node, name string, value *yaml.Node) {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value != name {
			continue
		}
		if value == nil {
			mapping.Content = slices.Delete(mapping.Content, i, i+2)
		} else {
			value.Anchor = mapping.Content[i+1].Anchor
			mapping.Content[i+1] = value
		}
		return
	}
	if value != nil {
		mapping.Content = append(mapping.Content, scalar(name), value)
	}
}

func ensureField(mapping *yaml.Node, name string, kind yaml.Kind) *yaml.Node {
	if n := field(mapping, name); n == nil || n.Kind != kind {
		setField(mapping, name, &yaml.Node{Kind: kind})
	}
	return field(mapping, name)
}

// entryNamed returns an entry of peers or groups, or nil.
func entryNamed(list *yaml.Node, name string) *yaml.Node {
	for _, entry := range itemsOf(list) {
		if valueOf(field(entry, "name")) == name {
			return entry
		}
	}
	return nil
}

func newEntry(name string) *yaml.Node {
	entry := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
	setField(entry, "name", scalar(name))
	return entry
}

func scalar(value string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: value} }

func quoted(value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: value, Style: yaml.DoubleQuotedStyle}
}

// listOf returns nil for an empty list.
func listOf(values []string) *yaml.Node {
	if len(values) == 0 {
		return nil
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, v := range values {
		list.Content = append(list.Content, scalar(v))
	}
	return list
}

// itemsOf returns the items of a list. A single value counts as a list, as in the configuration.
func itemsOf(n *yaml.Node) []*yaml.Node {
	switch {
	case n == nil:
		return nil
	case n.Kind == yaml.SequenceNode:
		return n.Content
	}
	return []*yaml.Node{n}
}

func valuesOf(list *yaml.Node) (values []string) {
	for _, item := range itemsOf(list) {
		values = append(values, resolve(item).Value)
	}
	return values
}

// valueOf returns a value, the first one of a list, or "".
func valueOf(n *yaml.Node) string {
	if values := valuesOf(n); len(values) > 0 {
		return values[0]
	}
	return ""
}

func sameValue(a, b *yaml.Node) bool {
	if a == nil || b == nil {
		return a == b
	}
	a, b = resolve(a), resolve(b)
	return a.Value == b.Value && slices.EqualFunc(a.Content, b.Content, sameValue)
}

// copyValue returns a copy of n for another document, after edit has seen each of its values.
func copyValue(n *yaml.Node, edit func(string) string) *yaml.Node {
	if n == nil {
		return nil
	}
	c := *resolve(n)
	c.Anchor = ""
	c.Value = edit(c.Value)
	c.Content = slices.Clone(c.Content)
	for i, item := range c.Content {
		c.Content[i] = copyValue(item, edit)
	}
	return &c
}

func unchanged(value string) string { return value }
