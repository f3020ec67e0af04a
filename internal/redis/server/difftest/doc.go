// Package difftest compares a server with Redis 7.0, reply by reply: it sends the same commands to both and wants the same
// bytes back, in RESP2 and RESP3.
//
//	Run          random commands on all types, expiry, databases and transactions, over few keys, with odd options, odd
//	             values and wrong numbers of arguments, alone and in pipelines, over two connections
//	RunEvents    the same commands, and the keyspace events that they make
//	RunWaits     connections that wait for lists, sorted sets and streams while another one writes: who gets what, and when
//	RunMessages  connections that listen to channels and patterns while another one publishes
//	Same         lines that are written down, for what random ones hardly ever meet
//
// What cannot be equal is compared as far as it can be: times to live with a tolerance, KEYS and SCAN without their order,
// RANDOMKEY and HELLO by their kind. Keys expire far from now, or at once, and nobody waits for a limited time, so that the
// two clocks do not matter.
//
// A failure names the seed, and the commands left after dropping all that the difference does not need.
package difftest
