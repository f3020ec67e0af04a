// Package testenv separates problems of the test environment from failures of the product.
//
// Missing and Program handle a requirement that the machine lacks: the test is skipped on a
// developer's machine and fails in CI. Long and Size shorten a run with -short. No other package
// may skip a test.
//
// Replay returns the command that runs a test again.
//
// SetupFailed marks a failure that a busy machine can cause. The test runner (tools/testrun)
// repeats a test once if all of its failures are marked.
package testenv
