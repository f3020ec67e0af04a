// Package serial checks a history of client transactions for violations of strict serializability.
// It uses only what the clients sent and received, and does no I/O.
//
// # Lists and counters
//
// A list is only appended to, with unique values, and a counter is only incremented by one. Each
// reply therefore identifies a version of its key: the length of the list or the value of the
// counter. Check builds a graph in which an edge means that one transaction must precede another:
//
//	write-write  the second wrote a later version of a key than the first
//	write-read   the second read the version that the first wrote
//	read-write   the second wrote a later version than the first read
//	real time    the first was acknowledged before the second, unless stale, was sent
//	pipeline     the first was acknowledged, and precedes the second in one pipeline (R21)
//
// A cycle proves that no serial order explains the replies. Inferring dependencies from list
// appends is the method of Jepsen's Elle checker.
//
// # Queues
//
// A queue is a list with blocking pops, or a stream with one consumer group. Every job must be
// delivered at most once and in order. A job may be missing only if a pop has an unknown outcome.
// A pop whose client had left before the job was pushed is no such excuse (R25). Queues are checked
// one by one and are not part of the graph.
//
// # Unknown outcomes
//
// A transaction with an unknown outcome may take effect at any time after it was sent, or never
// (R13). Every reported anomaly is real, but an unknown increment or pop can hide one repeated
// execution on its key. Workloads should therefore change their keys often.
package serial
