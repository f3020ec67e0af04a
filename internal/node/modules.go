package node

import (
	"context"

	"repld/internal/redis/commands"
)

// EnableModules enables those of the modules that the group has not enabled. It returns false
// without an error if that is left to do, because this node is not the active.
func (n *Node) EnableModules(ctx context.Context, modules []*commands.Module) (done bool, err error) {
	for _, m := range modules {
		if n.group.Modules().Has(m.ID) {
			continue
		}
		if !n.group.Active() {
			return false, nil
		}
		if err := n.server.EnableModule(ctx, m); err != nil {
			return false, err
		}
	}
	return true, nil
}
