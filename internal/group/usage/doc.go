// Package usage adds up the sizes of keys by type and by prefix, for replctl usage.
//
// Keys arrive in order, so a prefix is complete as soon as a key does not begin with it. The sums
// are therefore exact, and memory does not grow with the number of keys or prefixes.
package usage
