// Package escape keeps text text, whoever wrote it: a key, a reason, what a hook printed. There is one function for each kind of place.
//
//	Line    a cell of a table, one line on a terminal
//	Writer  all that a program prints: whatever slipped through
//	JSON    a document that is encoded already
//	YAML    a document, out of JSON
//
// Unsafe are runes that nobody sees and that have an effect: control characters, of which terminals take orders, marks that turn the direction of text around, line ends that are none
// in ASCII. They are written as \u and their number, which JSON and YAML read back.
package escape
