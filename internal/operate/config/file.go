package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"repld/internal/base/secret"
	"repld/internal/base/textfile"
)

// maxFileBytes is the size limit of the configuration file.
const maxFileBytes = 1 << 20

// file is the parsed YAML. It keeps each setting's node for its value, location and exact text.
type file struct {
	name  string
	text  []byte
	nodes map[string]*yaml.Node // leaf settings by key
	keys  map[string]int        // line of each key, mappings too

	groups *yaml.Node // nil if the file has no groups list

	broken bool // the file could not be parsed, so its settings are unknown
}

func newFile(name string) *file {
	return &file{name: name, nodes: map[string]*yaml.Node{}, keys: map[string]int{}}
}

// readFile parses the file at path and reports unknown and repeated keys to p. An unreadable file
// is an error of its own.
func readFile(path string, known []field, p *problems) (*file, error) {
	r, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, maxFileBytes+1))
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	return parseFile(path, text, known, p), nil
}

func parseFile(name string, text []byte, known []field, p *problems) *file {
	f := newFile(name)
	if len(text) > maxFileBytes {
		p.add("", source{kind: "file", name: name}, "larger than %d bytes", maxFileBytes)
		return f
	}
	text = textfile.ToUTF8(text)
	f.text = text
	if !utf8.Valid(text) {
		at := source{kind: "file", name: name, line: 1}
		for line := range bytes.Lines(text) {
			if !utf8.Valid(line) {
				break
			}
			at.line++
		}
		p.add("", at, "has a character that is not valid UTF-8: save the file in that encoding")
		f.broken = true
		return f
	}
	dec := yaml.NewDecoder(bytes.NewReader(text))
	var root yaml.Node
	if err := dec.Decode(&root); err != nil {
		if !errors.Is(err, io.EOF) { // an empty file is an empty mapping
			// The parser may name the line before the error.
			why := strings.Replace(err.Error(), "yaml: line ", "near line ", 1)
			p.add("", source{kind: "file", name: name}, "not YAML: %s", why)
			f.broken = true
		}
		return f
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		p.add("", source{kind: "file", name: name}, "more than one YAML document")
	}
	f.indexKeys(root.Content[0], "", known, p)
	return f
}

// wellFormedParts returns text without the lines from each syntax error to the next top-level key.
func wellFormedParts(text []byte) (kept []byte) {
	const maxSection = 16 << 10 // bounds the work, because each line parses its section again
	var section, valid []byte
	for line := range bytes.Lines(bytes.ToValidUTF8(text, []byte("?"))) {
		if line[0] >= 'a' && line[0] <= 'z' {
			kept = append(kept, valid...)
			section, valid = nil, nil
		}
		section = append(section, line...)
		if len(section) > maxSection {
			continue
		}
		// The parser may stop before an error, unless another key follows.
		var keys map[string]yaml.Node
		err := yaml.Unmarshal(slices.Concat(section, []byte("\n_: 0")), &keys)
		if _, whole := keys["_"]; err == nil && whole {
			valid = section
		}
	}
	return append(kept, valid...)
}

// input returns the value of a setting that the file has.
func (f *file) input(key string) input {
	n := f.nodes[key]
	return input{from: f.sourceOf(n), text: n.Value, node: n}
}

// indexKeys records the locations of all keys below n and reports unknown keys.
func (f *file) indexKeys(n *yaml.Node, prefix string, known []field, p *problems) {
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		return
	}
	if f.reportMissingSpace(n, prefix, p) {
		return
	}
	if n.Kind != yaml.MappingNode {
		p.add(strings.TrimSuffix(prefix, "."), f.sourceOf(n), "has to be a mapping of settings, found %s", describeWithoutText(n))
		return
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, v := n.Content[i], n.Content[i+1]
		if f.reportMissingSpace(k, prefix, p) {
			continue
		}
		key := prefix + k.Value
		if line, twice := f.keys[key]; twice {
			p.add(key, f.sourceOf(k), "set twice, first on line %d", line)
			continue
		}
		f.keys[key] = k.Line
		switch {
		case isExplicitNull(v) && (hasField(known, key) || key == "groups"):
		case key == "groups":
			f.groups = v
		case hasField(known, key):
			f.nodes[key] = v
		case slices.ContainsFunc(known, func(x field) bool { return strings.HasPrefix(x.Key, key+".") }):
			f.indexKeys(v, key+".", known, p)
		default:
			p.add(key, f.sourceOf(k), "unknown key%s", suggestKey(key, known))
		}
	}
}

// keyWithoutSpace matches key:value, which is one word to YAML, but no URL.
var keyWithoutSpace = regexp.MustCompile(`^([a-z][a-z_.]*):/?[^/]`)

// reportMissingSpace reports n if it is a [keyWithoutSpace]. The value may be a secret.
func (f *file) reportMissingSpace(n *yaml.Node, prefix string, p *problems) bool {
	m := keyWithoutSpace.FindStringSubmatch(n.Value)
	if m != nil {
		p.add(prefix+m[1], f.sourceOf(n), "put a space after the colon")
	}
	return m != nil
}

// isExplicitNull reports whether n is an explicit null, which selects the default. An empty value
// is rejected instead, because it may be an omission or an empty template variable.
func isExplicitNull(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Tag == "!!null" && n.Value != ""
}

func (f *file) sourceOf(n *yaml.Node) source { return source{kind: "file", name: f.name, line: n.Line} }

func hasField(known []field, key string) bool {
	return slices.ContainsFunc(known, func(x field) bool { return x.Key == key })
}

// describeYAMLNode names a node's type and value for messages.
func describeYAMLNode(n *yaml.Node) string {
	switch n.Kind {
	case yaml.MappingNode:
		return "a mapping"
	case yaml.SequenceNode:
		return "a list"
	case yaml.AliasNode:
		return "an alias"
	}
	switch n.Tag {
	case "!!null":
		return "an empty value; use ~ for the default"
	case "!!str":
		return fmt.Sprintf("the text %q", secret.RedactURL(n.Value))
	case "!!bool":
		return "the boolean " + n.Value
	}
	return "the number " + n.Value
}

// describeWithoutText is [describeYAMLNode] for what may be a command line with a secret.
func describeWithoutText(n *yaml.Node) string {
	if n.Tag == "!!str" {
		return "text"
	}
	return describeYAMLNode(n)
}

// suggestKey returns ", did you mean x?" for the known key most similar to key.
func suggestKey(key string, known []field) string {
	best, at := "", 4 // suggest only keys within three edits
	for _, f := range known {
		section, name, nested := strings.Cut(f.Key, ".")
		candidates := map[string]string{f.Key: f.Key, section: section}
		if nested {
			candidates[name] = f.Key
		}
		for text, says := range candidates {
			if d := editDistance(key, text); d < at || (d == at && says < best) {
				best, at = says, d
			}
		}
	}
	if best == "" {
		return ""
	}
	return ", did you mean " + best + "?"
}

// editDistance is the number of single-character changes between a and b (Levenshtein).
func editDistance(a, b string) int {
	if len(a) > 64 {
		return len(a)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		diagonal := row[0]
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := diagonal
			if a[i-1] != b[j-1] {
				change++
			}
			diagonal = row[j]
			row[j] = min(change, row[j]+1, row[j-1]+1)
		}
	}
	return row[len(b)]
}
