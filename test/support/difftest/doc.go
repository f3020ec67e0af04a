// Package difftest runs differential tests against Redis 7.0. It sends the same commands to Redis
// and to the server under test, and expects identical replies in RESP2 and RESP3.
//
//   - [Run] sends random commands that cover all types, expiry, databases and transactions. They
//     use few keys, unusual options and values, and wrong argument counts, and are sent singly and
//     in pipelines over two connections. After each round it compares all keys and values.
//   - [RunEvents] sends the same commands and compares the keyspace events.
//   - [RunBlocking] blocks connections on lists, sorted sets and streams while another one writes,
//     and compares what each receives and when.
//   - [RunPubSub] subscribes connections to channels and patterns while another one publishes.
//   - [RunLines] sends fixed command lines, for cases that random commands rarely reach.
//   - [RunScenario] lets several clients act in a fixed order, wait, leave and act on each other.
//
// Replies that cannot be identical are compared loosely: TTLs with a tolerance, KEYS and SCAN
// ignoring order, and RANDOMKEY and HELLO by reply type. Keys expire immediately or far in the
// future, and no blocking command times out, so the two clocks do not matter.
//
// A failure reports the seed and a minimized list of commands that reproduces the difference.
package difftest
