// Package control has the commands by which an operator steers a server and its clients: FAILOVER, CLIENT PAUSE, and whom CLIENT KILL means.
package control
