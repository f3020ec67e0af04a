// Package clients runs unmodified Redis clients of several languages, what is built on them, and our own client against real nodes: they follow a SIGKILL with a promotion and a
// switchover through the Sentinel API, and applications on a local socket go on over both.
package clients
