package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"repld/internal/operate/escape"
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

// writeTable writes rows in aligned columns, two spaces apart. A column whose heading begins with >
// is right-aligned.
func writeTable(w io.Writer, head []string, rows [][]string) {
	right := make([]bool, len(head))
	width := make([]int, len(head))
	for i, h := range head {
		head[i], right[i] = strings.CutPrefix(h, ">")
		width[i] = utf8.RuneCountInString(head[i])
	}
	for _, r := range rows {
		for i, cell := range r {
			cell = escape.Line(cell)
			r[i] = cell
			width[i] = max(width[i], utf8.RuneCountInString(cell))
		}
	}
	for _, r := range append([][]string{head}, rows...) {
		var b strings.Builder
		for i, cell := range r {
			pad := strings.Repeat(" ", width[i]-utf8.RuneCountInString(cell))
			if right[i] {
				b.WriteString(pad + cell + "  ")
			} else {
				b.WriteString(cell + pad + "  ")
			}
		}
		fmt.Fprintln(w, strings.TrimRight(b.String(), " "))
	}
}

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
