package escape

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"gopkg.in/yaml.v3"
)

// YAML turns a JSON document into YAML with the same names in the same order. Its strings are strings for readers of YAML 1.1, too, who take no for false and 1:30 for ninety.
func YAML(text []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	n, err := node(d)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	out, err := yaml.Marshal(n)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	return inYAML(out), nil
}

// node reads the next value.
func node(d *json.Decoder) (*yaml.Node, error) {
	t, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{}
	switch v := t.(type) {
	case json.Delim:
		n.Kind = yaml.MappingNode
		if v == '[' {
			n.Kind = yaml.SequenceNode
		}
		for d.More() {
			inner, err := node(d) // a name is a string like others
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, inner)
		}
		_, err = d.Token()
		return n, err
	case json.Number:
		n.Kind, n.Value = yaml.ScalarNode, v.String()
		return n, nil
	case string:
		n.Kind, n.Tag, n.Value = yaml.ScalarNode, "!!str", v
		if strings.ContainsFunc(v, unsafe) || old(v) {
			n.Style = yaml.DoubleQuotedStyle
		}
		return n, nil
	case bool:
		n.Kind, n.Value = yaml.ScalarNode, strconv.FormatBool(v)
		return n, nil
	}
	n.Kind, n.Value = yaml.ScalarNode, "null"
	return n, nil
}

// old reports whether readers of YAML 1.1 may take s for something else than text: a truth value, or a number, of which they know more kinds.
func old(s string) bool {
	switch strings.ToLower(s) {
	case "", "y", "n", "yes", "no", "on", "off", "=", "<<":
		return true
	}
	return strings.ContainsAny(s[:1], "0123456789+-.") && !strings.ContainsFunc(s, func(r rune) bool { return !strings.ContainsRune("0123456789abcdefoxABCDEF_+-.:TZ ", r) })
}

// inYAML escapes what the encoder leaves in double quotes. YAML has a longer escape for large numbers.
func inYAML(text []byte) []byte {
	var b strings.Builder
	for _, r := range string(text) {
		switch {
		case r == '\n' || !unsafe(r):
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08X`, r)
		default:
			fmt.Fprintf(&b, `\u%04X`, r)
		}
	}
	return []byte(b.String())
}
