// Package moving moves data between a real redis-server and real nodes, in both directions, and compares them key by key.
package moving
