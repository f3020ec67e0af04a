// Package rdbconv converts stored values to and from the RDB format (package rdb). It is used by
// DUMP, RESTORE, import, export and replication to Redis replicas.
package rdbconv
