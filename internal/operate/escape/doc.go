// Package escape makes untrusted text, such as keys, reasons and hook output, safe to display. It
// has one function for each kind of output:
//
//	Line    a table cell, or one line on a terminal
//	Writer  a program's whole output, as a safety net
//	JSON    a document that is already encoded
//	YAML    a document converted from JSON
//
// A rune is unsafe if it is invisible but has an effect: terminal control characters, bidirectional
// marks and non-ASCII line separators. Such runes are written as \u escapes, which JSON and YAML
// parsers decode.
package escape
