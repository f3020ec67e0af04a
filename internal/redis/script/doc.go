// Package script runs Lua as Redis does: KEYS and ARGV, redis.call, and the libraries cjson,
// cmsgpack, struct and bit. The language itself is in package lua.
//
//	Compile ──▶ Program ──▶ Engine.Run ──redis.call──▶ Host.Call ──▶ …
//	                             └──▶ reply
//
// Globals and libraries are read-only, so a script cannot leave anything for the next one. A script
// ends when its context does, also inside a library function or while its reply is converted. The
// Host then discards its writes.
package script
