// Package migration tests migrating data in both directions between a real redis-server and real
// nodes, and compares the results key by key.
package migration
