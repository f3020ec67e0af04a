package escape

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// JSONToYAML converts a JSON document to YAML, keeping the keys and their order. It quotes strings
// that a YAML 1.1 parser would misread, such as no (false) and 1:30 (90).
func JSONToYAML(text []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	n, err := decodeYAMLNode(d)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	out, err := yaml.Marshal(n)
	if err != nil {
		return nil, fmt.Errorf("encode result: %w", err)
	}
	return escapeYAML(out), nil
}

// decodeYAMLNode reads the next value.
func decodeYAMLNode(d *json.Decoder) (*yaml.Node, error) {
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
			inner, err := decodeYAMLNode(d) // keys are read like any other string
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
		if strings.ContainsFunc(v, isUnsafe) || ambiguousInYAML11(v) {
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

// ambiguousInYAML11 reports whether a YAML 1.1 parser might read s as a non-string, such as a
// boolean or one of its additional number formats.
func ambiguousInYAML11(s string) bool {
	switch strings.ToLower(s) {
	case "", "y", "n", "yes", "no", "on", "off", "=", "<<":
		return true
	}
	return strings.ContainsAny(s[:1], "0123456789+-.") && !strings.ContainsFunc(s, func(r rune) bool { return !strings.ContainsRune("0123456789abcdefoxABCDEF_+-.:TZ ", r) })
}

// escapeYAML escapes the unsafe runes that the encoder leaves in double-quoted strings. YAML uses
// \U for runes above U+FFFF.
func escapeYAML(text []byte) []byte {
	var b strings.Builder
	for _, r := range string(text) {
		switch {
		case r == '\n' || !isUnsafe(r):
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08X`, r)
		default:
			fmt.Fprintf(&b, `\u%04X`, r)
		}
	}
	return []byte(b.String())
}
