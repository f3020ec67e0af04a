package wal

// Opening is the former name of [EpochBoundary].
//
// Deprecated: Use [EpochBoundary].
type Opening = EpochBoundary
