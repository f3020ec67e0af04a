// Package backend is what sessions of the Redis protocol need of the group whose state they serve: views to read, an order for writes, and its status. Package group implements it.
//
// Waits and Watches belong to that order: they know which commands wait for a key, and which transactions watch one.
package backend
