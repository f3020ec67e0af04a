// Package platform wraps operating system calls that differ between Linux, macOS and Windows.
//
// Throughout the module, the build tag portable selects the code for other systems on Linux, so
// that it can be tested there.
package platform
