// Package transfer turns whole values of the state into the format of Redis (package rdb), and back: for DUMP and RESTORE, imports, exports and replicas.
package transfer
