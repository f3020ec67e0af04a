// Package cutover is the operator's side of a cut-over: it compares the clusters, has the copy
// checked, requests the attempt, and finds out what became of an interrupted one. The coordinator
// enforces R28 independently.
package cutover
