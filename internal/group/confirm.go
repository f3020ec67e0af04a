package group

import (
	"context"
	"fmt"

	"repld/internal/operate/admin"
)

// confirmActive runs before a command reports that this node is already the active. It returns an
// error if neither the lease nor the shared token store confirms the node's role.
func (g *Group) confirmActive(ctx context.Context) error {
	if !g.Active() || !g.Token.Shared() {
		return nil
	}
	if g.leaseNeedsMajority() && g.Voter.RenewLease(g.Lease) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, tokenReadTimeout)
	defer cancel()
	token, err := g.Token.Load(ctx)
	if err == nil && token.Epoch > g.Fence.Epoch() {
		err = fmt.Errorf("the token has gone to %s in epoch %d", token.Holder, token.Epoch)
	}
	if err == nil {
		return nil
	}
	return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf(
		"node %s cannot confirm that it is still the active: %v; see replctl status", g.o.Name, err)}
}
