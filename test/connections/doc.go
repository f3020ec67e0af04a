// Package connections compares repld with Redis over every kind of client connection (R25), on
// processes of the real binary. The tests need the build tag e2e.
//
// The table kinds declares the connections. Every check runs over each of them, unless it names a
// difference that docs/reference/compatibility.md lists.
package connections
