// Package platform wraps operating system calls that differ between Linux, macOS and Windows.
package platform
