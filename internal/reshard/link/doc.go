// Package link sends the messages of a reshard to the groups of a cluster. It is an ordinary client
// of their client ports, and each message is one command:
//
//	REPLD.RESHARD <protocol.Request as JSON>   →   [ protocol.Reply as JSON, bytes of a page ]
//
// Messages are idempotent, so a request may be sent more than once.
//
// # Credentials
//
// [protocol.Cluster.Credentials] names a directory with these files, all of which are optional.
// They are read again for each connection, so a renewed certificate needs no restart.
//
//	ca.crt                  verifies the servers; without it, TLS is not used
//	client.crt, client.key  the client certificate
//	password                without it, there is no login
//	user                    default "default"
package link
