package node

import (
	"context"
	"fmt"
	"strings"

	"repld/internal/operate/admin"
)

var _ admin.MembershipHandler = witnessAPI{}

// errMembers rejects a membership change and names the nodes that accept one. A witness that could
// add a node could have the data sent to it.
func (a witnessAPI) errMembers() error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("node %s is a witness of group %s, and may not change its members: repeat the command on %s", a.o.Name, a.o.Group, strings.Join(a.o.DataPeers(), " or "))}
}

// Remove implements admin.MembershipHandler.
func (a witnessAPI) Remove(context.Context, admin.RemoveRequest, func(admin.Event)) (admin.RemoveResult, error) {
	return admin.RemoveResult{}, a.errMembers()
}

// Add implements admin.MembershipHandler.
func (a witnessAPI) Add(context.Context, admin.AddRequest, func(admin.Event)) (admin.AddResult, error) {
	return admin.AddResult{}, a.errMembers()
}

// SetAddress implements admin.MembershipHandler.
func (a witnessAPI) SetAddress(context.Context, admin.AddressRequest, func(admin.Event)) (admin.AddressResult, error) {
	return admin.AddressResult{}, a.errMembers()
}
