// Package lua is a Lua 5.1 interpreter for untrusted scripts. It has no access to files, clocks or
// the network.
//
//	source ──lexer──▶ tokens ──parser──▶ Chunk ──Thread.Call──▶ values
//
// The parser resolves variables to stack slots and builds a tree whose nodes evaluate themselves
// (expr.go, stmt.go). There is no bytecode. A Chunk is immutable, so interpreters can share it.
//
// Lua errors and interruptions are Go panics, which Thread.Run recovers. Methods of Thread that can
// raise an error must be called inside Run.
//
// Two rules keep a script bounded, and native functions must follow them too:
//
//   - Work and memory that depend on the script's input are reported with Thread.ChargeSteps and
//     Thread.ChargeBytes, which poll the context. Large strings and tables are processed in pieces.
//   - Recursion is reported with Thread.ChargeStack, because Go cannot recover from a stack
//     overflow.
//
// internal/redis/DESIGN.md explains why repld has its own interpreter.
package lua
