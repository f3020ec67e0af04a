package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"repld/internal/operate/settings"
)

// setText is like [settings.Field.SetText], and also decodes the peer list and state.cache: auto.
func (f field) setText(text string) error {
	switch {
	case f.Value.Type() == typePeers:
		return f.setPeersText(text)
	case f.Key == "state.cache" && text == "auto":
		f.Value.SetInt(int64(autoCache))
		return nil
	}
	return f.SetText(text)
}

// setPeersText reads a=host:port,b=host:port.
func (f field) setPeersText(text string) error {
	peers := []Peer{}
	for _, item := range settings.SplitList(text) {
		name, addr, ok := strings.Cut(item, "=")
		if !ok {
			return fmt.Errorf("%q is not name=host:port", item)
		}
		peers = append(peers, Peer{Name: name, Addr: addr})
	}
	f.Value.Set(reflect.ValueOf(peers))
	return nil
}

// setFromYAML decodes a setting from the file. The YAML type must match: `node: 1` is an error
// although 1 could be a name.
func (f field) setFromYAML(n *yaml.Node, file *file, p *problems) {
	switch f.Value.Type() {
	case typePeers:
		f.setPeersNode(n, file, p)
		return
	case typeNumbers:
		f.setNumbersNode(n, file, p)
		return
	case typeNames:
		f.setNamesNode(n, file, p)
		return
	}
	never := f.Value.Type() == typeDuration && n.Value == "0"
	if n.Kind != yaml.ScalarNode || !slices.Contains(f.acceptedYAMLTags(), n.Tag) && !never {
		p.add(f.Key, file.sourceOf(n), "has to be %s, found %s", f.describeType(), describeYAMLNode(n))
		return
	}
	if err := f.setText(n.Value); err != nil {
		p.add(f.Key, file.sourceOf(n), "%v", err)
	}
}

// acceptedYAMLTags returns the YAML types that the field accepts.
func (f field) acceptedYAMLTags() []string {
	switch f.Value.Type() {
	case typeSize:
		return []string{"!!str", "!!int", "!!float"}
	case typeMode:
		return []string{"!!str", "!!int"}
	}
	if f.IsOnOff() {
		return []string{"!!str", "!!bool"}
	}
	switch f.Value.Kind() {
	case reflect.Bool:
		return []string{"!!bool", "!!str"}
	case reflect.Int:
		return []string{"!!int"}
	default:
	}
	return []string{"!!str"}
}

func (f field) setNamesNode(n *yaml.Node, file *file, p *problems) {
	if n.Kind != yaml.SequenceNode {
		p.add(f.Key, file.sourceOf(n), "has to be %s, found %s", f.describeType(), describeWithoutText(n))
		return
	}
	names := []string{}
	for _, item := range n.Content {
		if item.Kind != yaml.ScalarNode || item.Tag != "!!str" {
			p.add(f.Key, file.sourceOf(item), "has to be %s, found %s", f.describeType(), describeYAMLNode(item))
			continue
		}
		names = append(names, item.Value)
	}
	f.Value.Set(reflect.ValueOf(names))
}

func (f field) setPeersNode(n *yaml.Node, file *file, p *problems) {
	if n.Kind != yaml.SequenceNode {
		p.add(f.Key, file.sourceOf(n), "has to be %s, found %s", f.describeType(), describeYAMLNode(n))
		return
	}
	peers := []Peer{}
	for _, item := range n.Content {
		if item.Kind != yaml.MappingNode {
			p.add(f.Key, file.sourceOf(item), "has to be %s, found %s", f.describeType(), describeYAMLNode(item))
			continue
		}
		peers = append(peers, f.decodePeer(item, file, p))
	}
	f.Value.Set(reflect.ValueOf(peers))
}

func (f field) decodePeer(n *yaml.Node, file *file, p *problems) Peer {
	var peer Peer
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		key := f.Key + "." + k.Value
		into := map[string]*string{"name": &peer.Name, "addr": &peer.Addr, "client": &peer.Client, "heartbeat": &peer.Heartbeat, "mode": (*string)(&peer.Mode), "role": (*string)(&peer.Role)}[k.Value]
		switch {
		case file.reportMissingSpace(k, f.Key+".", p):
		case into == nil:
			p.add(key, file.sourceOf(k), "unknown key, a peer has: name, addr, client, heartbeat, mode, role")
		case isExplicitNull(v):
		case seen[k.Value]:
			p.add(key, file.sourceOf(k), "set twice in one peer")
		case into == &peer.Addr && v.Kind == yaml.SequenceNode && len(v.Content) > 0:
			// Invalid addresses are reported by checkPeers.
			peer.Addr = v.Content[0].Value
			for _, more := range v.Content[1:] {
				peer.More = append(peer.More, more.Value)
			}
		case v.Kind != yaml.ScalarNode || v.Tag != "!!str":
			p.add(key, file.sourceOf(v), "has to be text, found %s", describeYAMLNode(v))
		default:
			*into = v.Value
		}
		seen[k.Value] = true
	}
	if peer.Mode != "" && peer.Mode != settings.ModeHot && peer.Mode != settings.ModeLagged {
		p.add(f.Key+".mode", file.sourceOf(n), "%q is not one of: hot, lagged", string(peer.Mode))
	}
	if peer.Role != "" && peer.Role != RoleData && peer.Role != RoleWitness {
		p.add(f.Key+".role", file.sourceOf(n), "%q is not one of: data, witness", string(peer.Role))
	}
	return peer
}

func (f field) setNumbersNode(n *yaml.Node, file *file, p *problems) {
	var items []string
	wrong := n
	if n.Kind == yaml.SequenceNode {
		wrong = nil
		for _, item := range n.Content {
			if items = append(items, item.Value); item.Tag != "!!int" {
				wrong = item
			}
		}
	}
	if wrong != nil {
		p.add(f.Key, file.sourceOf(wrong), "has to be %s, found %s", f.describeType(), describeYAMLNode(wrong))
	} else if err := f.SetText(strings.Join(items, ",")); err != nil {
		p.add(f.Key, file.sourceOf(n), "%v", err)
	}
}
