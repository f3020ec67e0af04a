package replicate

import (
	"context"
	"net"
)

// Purpose is the former name of [StreamPurpose].
//
// Deprecated: Use [StreamPurpose].
type Purpose = StreamPurpose

// Regress is the former name of [AckRetraction].
//
// Deprecated: Use [AckRetraction].
type Regress = AckRetraction

// Reached is the former name of [DialResult].
//
// Deprecated: Use [DialResult].
type Reached = DialResult

// Wire is the former name of [TCPStats].
//
// Deprecated: Use [TCPStats].
type Wire = TCPStats

// Knock is the former name of [Mesh.DialJoin].
//
// Deprecated: Use [Mesh.DialJoin].
func (m *Mesh) Knock(ctx context.Context, addr string) (net.Conn, error) {
	return m.DialJoin(ctx, addr)
}
