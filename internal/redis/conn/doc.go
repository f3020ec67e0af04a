// Package conn moves bytes between client connections and their sessions. It owns the sockets,
// their deadlines and the goroutines that serve them, and knows no command.
//
// A [Session] is a state machine whose Step tells its [Conn] what to do next. One goroutine at a
// time drives a session. A TCP, TLS or unix connection moves between these owners:
//
//	         input                  Step returns Waiting
//	idle ───────────▶ event loop ─────────────────────────▶ waiting for the Backend
//	 ▲                 │   │   ▲                                   │ result
//	 └── NeedInput ────┘   │   └───────────────────────────────────┘
//	                       ├──▶ cold queue: its reads often miss the block cache
//	                       └──▶ dedicated goroutine: it must block, or receives push messages
//
// A connection without a socket, or on a system without epoll, always has a dedicated goroutine.
//
// # Guarantees
//
//   - Every kind of connection has a [Presence], which records that its client has left, in
//     whichever way it closed and whatever it sent before (R25). Package ending says what follows.
//   - Input that has arrived is executed even if its replies cannot be sent.
//   - An idle connection frees the buffers that have grown.
//   - Timeouts close connections that are idle, leave a request incomplete or do not read.
//   - A panic closes only its connection.
package conn
