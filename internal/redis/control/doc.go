// Package control implements administrative commands: FAILOVER, CLIENT PAUSE and the filters of
// CLIENT KILL.
package control
