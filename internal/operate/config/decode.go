package config

import (
	"fmt"
	"io/fs"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"repld/internal/base/platform"
)

// setText decodes the text of a flag, a variable, a default or a scalar of the file.
func (f field) setText(text string) error {
	if text = f.normalizeChoice(text); len(f.oneOf) > 0 && !slices.Contains(f.oneOf, text) {
		return fmt.Errorf("%q is not one of: %s", text, strings.Join(f.oneOf, ", "))
	}
	switch f.value.Type() {
	case typeDuration:
		return f.setDuration(text)
	case typeSize:
		return f.setSize(text)
	case typeMode:
		return f.setFileMode(text)
	case typePeers:
		return f.setPeersText(text)
	case typeNumbers:
		return f.setNumbersText(text)
	case typeNames:
		f.value.Set(reflect.ValueOf(splitList(text)))
		return nil
	}
	switch f.value.Kind() {
	case reflect.Bool:
		yes, ok := boolWords[strings.ToLower(text)]
		if !ok {
			return fmt.Errorf("%q is not true or false", text)
		}
		f.value.SetBool(yes)
	case reflect.Int:
		n, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", text)
		}
		f.value.SetInt(int64(n))
	default:
		f.value.SetString(text)
	}
	return nil
}

// boolWords maps the accepted spellings of true and false.
var boolWords = map[string]bool{"true": true, "yes": true, "on": true, "1": true, "false": false, "no": false, "off": false, "0": false}

// normalizeChoice returns the entry of f.oneOf that text denotes, or text if there is none.
func (f field) normalizeChoice(text string) string {
	lower := strings.ToLower(text)
	yes, isBool := boolWords[lower]
	switch {
	case len(f.oneOf) == 0 || slices.Contains(f.oneOf, text):
	case slices.Contains(f.oneOf, lower):
		return lower
	case lower == "warning" && slices.Contains(f.oneOf, "warn"):
		return "warn"
	case f.isOnOff() && isBool:
		return map[bool]string{true: "on", false: "off"}[yes]
	}
	return text
}

// isOnOff reports whether f is a string setting with the values on and off.
func (f field) isOnOff() bool {
	return len(f.oneOf) == 2 && slices.Contains(f.oneOf, "on") && slices.Contains(f.oneOf, "off")
}

// dayWeekPattern matches days and weeks, which time.ParseDuration does not support.
var dayWeekPattern = regexp.MustCompile(`([0-9]+(?:\.[0-9]+)?)([dw])`)

// parseDuration reads 200ms, 5 s, 1d12h.
func parseDuration(text string) (time.Duration, error) {
	return time.ParseDuration(dayWeekPattern.ReplaceAllStringFunc(strings.Join(strings.Fields(text), ""), func(s string) string {
		n, err := strconv.ParseFloat(s[:len(s)-1], 64)
		if err != nil {
			return s
		}
		if n *= 24; strings.HasSuffix(s, "w") {
			n *= 7
		}
		return strconv.FormatFloat(n, 'f', -1, 64) + "h"
	}))
}

func (f field) setDuration(text string) error {
	d, err := parseDuration(text)
	switch {
	case err != nil:
		return fmt.Errorf("%q is not a duration like 200ms, 5s, 10m, 12h or 1d", text)
	case d < 0:
		return fmt.Errorf("duration %s is negative", text)
	case d == 0 && !f.zero:
		return fmt.Errorf("duration has to be more than zero")
	}
	f.value.SetInt(int64(d))
	return nil
}

func (f field) setSize(text string) error {
	if f.key == "state.cache" && text == "auto" {
		text = autoCache(platform.Memory()).String()
	}
	s, err := ParseSize(text)
	switch {
	case err != nil:
		return err
	case s == 0 && !f.zero:
		return fmt.Errorf("size has to be more than zero")
	}
	f.value.SetInt(int64(s))
	return nil
}

func (f field) setFileMode(text string) error {
	n, err := strconv.ParseUint(strings.TrimPrefix(text, "0o"), 8, 32)
	if err != nil || n > 0o777 || !strings.HasPrefix(text, "0") && len(text) != 3 {
		// Same syntax as chmod.
		return fmt.Errorf("%q is not octal permissions like 0660", text)
	}
	f.value.Set(reflect.ValueOf(fs.FileMode(n)))
	return nil
}

// setPeersText reads a=host:port,b=host:port.
func (f field) setPeersText(text string) error {
	peers := []Peer{}
	for _, item := range splitList(text) {
		name, addr, ok := strings.Cut(item, "=")
		if !ok {
			return fmt.Errorf("%q is not name=host:port", item)
		}
		peers = append(peers, Peer{Name: name, Addr: addr})
	}
	f.value.Set(reflect.ValueOf(peers))
	return nil
}

func splitList(text string) []string {
	out := []string{}
	for _, s := range strings.Split(text, ",") {
		if s = strings.TrimSpace(s); s != "" {
			out = append(out, s)
		}
	}
	return out
}

// setFromYAML decodes a setting from the file. The YAML type must match: `node: 1` is an error
// although 1 could be a name.
func (f field) setFromYAML(n *yaml.Node, file *file, p *problems) {
	switch f.value.Type() {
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
	never := f.value.Type() == typeDuration && n.Value == "0"
	if n.Kind != yaml.ScalarNode || !slices.Contains(f.acceptedYAMLTags(), n.Tag) && !never {
		p.add(f.key, file.sourceOf(n), "has to be %s, found %s", f.describeType(), describeYAMLNode(n))
		return
	}
	if err := f.setText(n.Value); err != nil {
		p.add(f.key, file.sourceOf(n), "%v", err)
	}
}

// acceptedYAMLTags returns the YAML types that the field accepts.
func (f field) acceptedYAMLTags() []string {
	switch f.value.Type() {
	case typeSize:
		return []string{"!!str", "!!int", "!!float"}
	case typeMode:
		return []string{"!!str", "!!int"}
	}
	if f.isOnOff() {
		return []string{"!!str", "!!bool"}
	}
	switch f.value.Kind() {
	case reflect.Bool:
		return []string{"!!bool", "!!str"}
	case reflect.Int:
		return []string{"!!int"}
	}
	return []string{"!!str"}
}

func (f field) setNamesNode(n *yaml.Node, file *file, p *problems) {
	if n.Kind != yaml.SequenceNode {
		p.add(f.key, file.sourceOf(n), "has to be %s, found %s", f.describeType(), describeYAMLNode(n))
		return
	}
	names := []string{}
	for _, item := range n.Content {
		if item.Kind != yaml.ScalarNode || item.Tag != "!!str" {
			p.add(f.key, file.sourceOf(item), "has to be %s, found %s", f.describeType(), describeYAMLNode(item))
			continue
		}
		names = append(names, item.Value)
	}
	f.value.Set(reflect.ValueOf(names))
}

func (f field) setPeersNode(n *yaml.Node, file *file, p *problems) {
	if n.Kind != yaml.SequenceNode {
		p.add(f.key, file.sourceOf(n), "has to be %s, found %s", f.describeType(), describeYAMLNode(n))
		return
	}
	peers := []Peer{}
	for _, item := range n.Content {
		if item.Kind != yaml.MappingNode {
			p.add(f.key, file.sourceOf(item), "has to be %s, found %s", f.describeType(), describeYAMLNode(item))
			continue
		}
		peers = append(peers, f.decodePeer(item, file, p))
	}
	f.value.Set(reflect.ValueOf(peers))
}

func (f field) decodePeer(n *yaml.Node, file *file, p *problems) Peer {
	var peer Peer
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		key := f.key + "." + k.Value
		into := map[string]*string{"name": &peer.Name, "addr": &peer.Addr, "client": &peer.Client, "heartbeat": &peer.Heartbeat, "mode": (*string)(&peer.Mode), "role": (*string)(&peer.Role)}[k.Value]
		switch {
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
	if peer.Mode != "" && peer.Mode != ModeHot && peer.Mode != ModeLagged {
		p.add(f.key+".mode", file.sourceOf(n), "%q is not one of: hot, lagged", string(peer.Mode))
	}
	if peer.Role != "" && peer.Role != RoleData && peer.Role != RoleWitness {
		p.add(f.key+".role", file.sourceOf(n), "%q is not one of: data, witness", string(peer.Role))
	}
	return peer
}

// setNumbersText reads 1,2,3.
func (f field) setNumbersText(text string) error {
	var numbers []int
	for _, item := range splitList(text) {
		n, err := strconv.Atoi(item)
		if err != nil {
			return fmt.Errorf("%q is not a whole number", item)
		}
		numbers = append(numbers, n)
	}
	f.value.Set(reflect.ValueOf(numbers))
	return nil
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
		p.add(f.key, file.sourceOf(wrong), "has to be %s, found %s", f.describeType(), describeYAMLNode(wrong))
	} else if err := f.setNumbersText(strings.Join(items, ",")); err != nil {
		p.add(f.key, file.sourceOf(n), "%v", err)
	}
}
