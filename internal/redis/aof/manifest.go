package aof

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// ParseManifest returns the names of the files to load, in order. A manifest has lines such as
//
//	file appendonly.aof.2.base.rdb seq 2 type b
//
// where the type is b (base), i (incremental) or h (history, which a rewrite has replaced).
func ParseManifest(text string) ([]string, error) {
	var names []string
	hasBase, lastSeq := false, uint64(0)
	for line := range strings.Lines(text) {
		if line[0] == '#' {
			continue
		}
		fields := parseFields(line)
		name, kind := fields["file"], fields["type"]
		seq, err := strconv.ParseUint(fields["seq"], 10, 64)
		valid := err == nil && filepath.IsLocal(name) && name == filepath.Base(name) &&
			!slices.Contains(names, name)
		switch {
		case valid && kind == "b" && !hasBase:
			names, hasBase = slices.Insert(names, 0, name), true
		case valid && kind == "i" && seq > lastSeq:
			names, lastSeq = append(names, name), seq
		case valid && kind == "h":
		default:
			return nil, fmt.Errorf("the AOF manifest has an invalid line: %.200q", line)
		}
	}
	if len(names) == 0 {
		return nil, errors.New("the AOF manifest lists no files")
	}
	return names, nil
}

// parseFields parses alternating names and values. It returns nil if the line is malformed.
func parseFields(line string) map[string]string {
	fields := map[string]string{}
	for line = strings.TrimSpace(line); line != ""; line = strings.TrimSpace(line) {
		name, rest, _ := strings.Cut(line, " ")
		if !strings.HasPrefix(rest, `"`) {
			fields[name], line, _ = strings.Cut(rest, " ")
			continue
		}
		quoted, err := strconv.QuotedPrefix(rest)
		if err != nil {
			return nil
		}
		fields[name], _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
		line = rest[len(quoted):]
	}
	return fields
}
