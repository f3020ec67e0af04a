// Package probe asks the application that a node serves whether it is well.
package probe
