// Package server runs a whole repld node inside a Go program.
//
// [Start] takes the configuration file that the command repld takes, and runs the same code. The
// program reaches the data through package repld/client, and replctl administers the node through
// its admin socket. Embedded nodes and daemons can be members of one cluster.
//
// # The process
//
// The node handles no signal, and never exits the process. It does not change the umask, the
// environment, the default logger, the number of processors or the settings of the garbage
// collector. Its files are private whatever the umask is, and its sockets have the configured
// modes. One process may run several nodes, each with its own directory and addresses.
//
// The node assumes that the machine's memory and the process's file descriptors are its own, unless
// limits.memory and client.max_clients give it a share. It shares the processors with the program:
// if that keeps it from running, its peers replace it.
//
// The libraries that repld uses add /debug/vars, /debug/requests and /debug/events to
// [net/http.DefaultServeMux]. A program that serves the public should use its own mux.
//
// # Failures
//
// Where the daemon would exit, as after a failed write to the disk, the node stops for good and
// [Node.Wait] returns the reason. It stops serving clients before it closes its port for peers,
// which then replace it. The program should usually exit too, so that its service manager starts it
// again.
//
// If the configuration lists groups, the node reopens a group that fails, as the daemon does. Such
// a failure, also at the start, appears only in the log and in replctl status.
package server
