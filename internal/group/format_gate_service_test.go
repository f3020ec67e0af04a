package group

import (
	"testing"

	"repld/failover"
	"repld/internal/kv"
)

// The service has StoresUsers only from the state version with users on, and keeps its address.
func TestServiceStoresUsers(t *testing.T) {
	var gate formatGate
	configured := &failover.Service{Port: true}
	service := gate.withStoresUsers(func() *failover.Service { return configured })
	if service().StoresUsers {
		t.Error("StoresUsers is set before the upgrade is finalized")
	}
	gate.required.Store(int32(protocolFor(kv.UsersVersion)))
	if s := service(); !s.StoresUsers || !s.Port || s != service() || configured.StoresUsers {
		t.Errorf("the service is %+v, from %+v", s, configured)
	}
}
