// Package system asks the operating system what Linux, macOS and Windows answer in different ways.
package system
