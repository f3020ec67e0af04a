// Package deploy tests the files in deploy/ with the programs that they are written for: Podman,
// Compose, Helm, Kubernetes and Pacemaker. Where the manual gives commands, the tests run those.
//
// The tests use the static binaries of `make packages`, or those in the directory REPLD_BIN. A test
// that starts system services runs in namespaces of its own, without a route to any other host.
// Kubernetes, Pacemaker and virtual machines take minutes, so only
// `make test-kubernetes test-pacemaker test-vm` runs them.
package deploy
