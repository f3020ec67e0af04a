// Package outbox buffers output for clients that do not read it immediately, and detects when
// clients disconnect.
package outbox
