// Package redisconf translates the command line and the configuration file of redis-server into the
// settings of repld.
//
// A directive has one of three outcomes. It is applied; it is ignored, because it only tunes the
// internals of Redis; or it is refused with an alternative. An unknown directive is refused, and
// one that concerns security or the place of data is never ignored. No message repeats the value of
// a directive that may hold a secret.
package redisconf
