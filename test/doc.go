// Package test contains the end-to-end tests, which run whole clusters either in process or with
// the real binaries.
package test
