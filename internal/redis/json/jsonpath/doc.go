// Package jsonpath parses the paths of the JSON commands, and finds their matches in a document.
//
//	path       = "$" segments
//	segments   = { "." name | ".*" | [ "." ] brackets | ".." ( name | "*" | brackets ) }
//	brackets   = "[" selector { "," selector } "]"
//	selector   = string | "*" | index | [ index ] ":" [ index ] [ ":" [ step ] ] | "?" or
//	or         = and { "||" and }
//	and        = test { "&&" test }
//	test       = "!" test | "(" or ")" | query | operand comparator operand
//	operand    = query | string | JSON value
//	query      = ( "@" | "$" ) segments
//	comparator = "==" | "!=" | "<" | "<=" | ">" | ">=" | "=~"
//
// A legacy path has no "$": "." is the root, and both ".a" and "a" mean "$.a".
//
// Matches come in the order of RFC 9535. Unlike there, a name may begin with a digit and contain
// punctuation, a step must be positive, there are no functions, and a comparison holds if it does
// for any matches of its operands. So two missing values are not equal.
package jsonpath
