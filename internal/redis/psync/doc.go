// Package psync speaks with a Redis or Valkey as its replica does: it gets a file of all that there is, and then each command that changes something, with its place in the stream.
//
// # Guarantees
//
//   - An offset names what follows behind it: who asks for it gets the next command, each once, or a new file.
//   - What the source sends is taken at once, into a file if need be: it never waits for who reads, so its buffer for a replica does not overflow while a large state is loaded.
//   - Every wait has a bound: a source that says nothing for Silence is taken for dead.
package psync
