// Package script runs Lua as Redis does: KEYS and ARGV, redis.call, and the libraries cjson, cmsgpack, struct and bit.
//
//	Compile ──▶ Program ──▶ Engine.Run ──redis.call──▶ Host.Call ──▶ …
//	                             └──▶ reply
//
// A script finds nothing that another one has left, since its globals cannot be changed, and sees no files, no clock, no network. It ends with the context that it is given: each instruction looks at
// that, and so does the search for patterns, which could go on for ever by itself. What is written while it runs is the Host's, which keeps it only if the script comes to an end.
package script
