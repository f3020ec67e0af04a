// Package document reads and edits JSON as text, without building a tree.
//
// A stored document is normalized: it has no white space and no repeated name in an object, and
// each string and number has one spelling. Members keep their order. So a value is a range of
// bytes that can be sent as it is, names compare as bytes, and a write is a list of [Edit]s that
// leaves the rest of the text in place.
//
// [Parse] normalizes input. Everything else assumes normalized text, and charges its work to a
// [Budget].
package document
