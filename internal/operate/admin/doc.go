// Package admin implements a node's admin API (HTTP and JSON on a unix socket) and the client that
// replctl uses.
//
//	replctl ──unix socket──▶ node a ──mesh──▶ nodes b, c
//
// Any node answers for the whole cluster, and forwards requests that another node must execute.
//
// Each call is declared once, in operations.go. Its route, its audit entry, the node that runs it,
// what a witness does with it, and its client all follow from the declaration:
//
//	admin.Reseed.Handle(server, reseed)                          // on a data node
//	result, err := admin.Reseed.Call(ctx, client, req, progress) // in replctl
//
// A [Query] returns one JSON document. An [Op] responds immediately with status 200 and streams one
// [Event] per line, so the operator sees progress. The last event has Done set and carries the
// result, and after a failure a code and an error. If the connection closes before that event, the
// client reports a failure with an unknown outcome.
//
// Request bodies are limited in size and decoded strictly. Unknown fields are rejected, so that an
// older node cannot ignore an option such as --plan from a newer replctl. The client limits the
// size of each response. Every failure carries one of the Code… values.
//
// The socket's file permissions are the access control: any process that can open the socket may
// administer the node.
package admin
