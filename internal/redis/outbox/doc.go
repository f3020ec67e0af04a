// Package outbox keeps what is sent to clients that do not take it at once, and notices when they have gone.
package outbox
