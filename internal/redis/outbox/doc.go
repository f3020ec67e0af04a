// Package outbox buffers output for clients that do not read it immediately.
package outbox
