// Package e2e contains the end-to-end tests, which run whole clusters either in process or with
// the real binaries.
package e2e
