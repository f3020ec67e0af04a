package reshard

import (
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// tellSource commits a message of the coordinator to a source.
func (tm *term) tellSource(req protocol.Request) (*protocol.GroupState, error) {
	var ofNode []string
	if req.Kind == protocol.KindAttach {
		ofNode = tm.o.Obstacles()
	}
	return tm.updateAndDescribe("source/"+string(req.Kind), func(m *marks, t *kv.Txn) error {
		next, err := nextSource(m.source, req, tm.history.origin)
		if err == nil && req.Kind == protocol.KindAttach {
			err = tm.requireNoObstacle(m, t, req, ofNode)
		}
		if err == nil {
			m.source = next
		}
		return err
	})
}
