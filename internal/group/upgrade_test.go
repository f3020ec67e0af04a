package group

import (
	"testing"

	"repld/failover"
)

// The service has StoresUsers without a change to the configured one, and keeps its address.
func TestServiceStoresUsers(t *testing.T) {
	configured := &failover.Service{Port: true}
	service := withStoresUsers(func() *failover.Service { return configured })
	if s := service(); !s.StoresUsers || !s.Port || s != service() || configured.StoresUsers {
		t.Errorf("the service is %+v, from %+v", s, configured)
	}
}
