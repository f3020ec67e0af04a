package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"repld/internal/operate/escape"
	"repld/internal/operate/table"
)

const (
	formatTable = "table"
	formatJSON  = "json"
	formatYAML  = "yaml"
)

// emit writes v as JSON or YAML, or calls table.
func (a *app) emit(v any, table func(w io.Writer)) error {
	if a.byGroup != nil {
		a.byGroup[a.group] = v
		if a.format != formatTable {
			return nil // allGroups.sections prints one document
		}
	}
	a.endProgressBar()
	if a.format == formatTable {
		table(a.out)
		return nil
	}
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode result: %w", err)
	}
	if a.format == formatYAML {
		if text, err = escape.JSONToYAML(text); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintln(a.out, strings.TrimRight(string(text), "\n"))
	return err
}

func writeTable(w io.Writer, head []string, rows [][]string) { table.Write(w, head, rows) }

func dashIfEmpty(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// emitLine writes v as one line of JSON, or one document of YAML.
func (a *app) emitLine(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode record: %w", err)
	}
	if a.oneOfAll {
		text = append(fmt.Appendf(nil, `{"group":%q,`, a.group), text[1:]...)
	}
	if a.format == formatYAML {
		if text, err = escape.JSONToYAML(text); err != nil {
			return err
		}
		text = append([]byte("---\n"), text[:len(text)-1]...)
	}
	_, err = fmt.Fprintf(a.out, "%s\n", text)
	return err
}
