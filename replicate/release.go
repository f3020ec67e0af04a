package replicate

import (
	"context"
	"errors"
	"fmt"
	"net"
)

// Releases 0.8.0 and 0.9.0 have the same handshake, but only 0.9.0 may be a peer. The first session
// with each such process therefore serves only [MeshOptions.IsTooOld], until that has answered.
// This file is needed only while oldestVersion is ambiguousVersion.
const ambiguousVersion = 9

// releaseCheck is the result of [MeshOptions.IsTooOld] for one process run.
type releaseCheck struct {
	run    string
	tooOld bool
}

var errReleaseUnknown = errors.New("its release is unknown until it has a session with this node")

func (m *Mesh) isAmbiguous(peer PeerInfo) bool {
	return peer.Version == ambiguousVersion && m.o.IsTooOld != nil
}

// checkKnownRelease refuses a process that was found to be too old. It also refuses a link, which
// is of the given kind, before the check, because heartbeats carry votes and epochs.
func (m *Mesh) checkKnownRelease(peer PeerInfo, link string) error {
	p := m.peer(peer.Node)
	if p == nil || !m.isAmbiguous(peer) {
		return nil
	}
	switch known := p.release.Load(); {
	case known != nil && known.run == peer.Run && known.tooOld:
		return TooOldError(peer.Node, m.o.Node)
	case (known == nil || known.run != peer.Run) && link != "":
		return errReleaseUnknown
	}
	return nil
}

// checkRelease is called before a session accepts streams, and before anyone else can use it.
func (m *Mesh) checkRelease(ctx context.Context, s *session) error {
	p := m.peer(s.peer.Node)
	if p == nil || !m.isAmbiguous(s.peer) {
		return nil
	}
	if known := p.release.Load(); known == nil || known.run != s.peer.Run {
		ctx, cancel := context.WithTimeout(ctx, m.o.HandshakeTimeout)
		defer cancel()
		defer context.AfterFunc(ctx, func() { s.close(context.Cause(ctx)) })()
		tooOld, err := m.o.IsTooOld(func(kind string) (net.Conn, error) {
			return s.openStream(ctx, kind, "")
		})
		if err != nil {
			return fmt.Errorf("ask node %s for its release: %w", p.Name, err)
		}
		p.release.Store(&releaseCheck{run: s.peer.Run, tooOld: tooOld})
	}
	return m.checkKnownRelease(s.peer, "")
}
