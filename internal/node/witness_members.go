package node

import (
	"context"
	"fmt"
	"strings"

	"repld/internal/operate/admin"
)

var _ admin.MembershipHandler = witnessAPI{}

// rejectMembershipChange rejects a membership change and names the nodes that accept one. A witness
// that could add a node could have the data sent to it.
func (a witnessAPI) rejectMembershipChange() error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("node %s is a witness of group %s, and may not change its members: repeat the command on %s", a.o.Name, a.o.Group, strings.Join(a.o.DataPeers(), " or "))}
}

// RemoveNode implements admin.MembershipHandler.
func (a witnessAPI) RemoveNode(context.Context, admin.RemoveNodeRequest, func(admin.Event)) (admin.RemoveNodeResult, error) {
	return admin.RemoveNodeResult{}, a.rejectMembershipChange()
}

// AddNode implements admin.MembershipHandler.
func (a witnessAPI) AddNode(context.Context, admin.AddNodeRequest, func(admin.Event)) (admin.AddNodeResult, error) {
	return admin.AddNodeResult{}, a.rejectMembershipChange()
}

// SetAddress implements admin.MembershipHandler.
func (a witnessAPI) SetAddress(context.Context, admin.SetAddressRequest, func(admin.Event)) (admin.SetAddressResult, error) {
	return admin.SetAddressResult{}, a.rejectMembershipChange()
}
