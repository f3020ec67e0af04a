// Package doctor diagnoses problems in a cluster's setup, and suggests a command or setting that
// fixes each.
//
// Each node checks its own host (package host) and its links to the others. This package compares
// the reports of all nodes. It does not decide whether failover would succeed: a single function
// does that (R18), and its result is part of the status.
package doctor
