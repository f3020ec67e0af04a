package kv

import (
	"testing"

	"repld/internal/kv/layout"
)

// Release 0.4.0 decodes the row of the limit strictly, and changes it without knowing the policy.
func TestPolicyIsStoredApartFromLimit(t *testing.T) {
	f := newSizeFixture(t)
	requirePolicy := func(want EvictionPolicy) {
		t.Helper()
		f.apply()
		if s, err := f.s.SizeStatus(); err != nil || s.Limit.Policy != want {
			t.Fatalf("%+v, %v; want the policy %q", s, err, want)
		}
	}
	f.setLimit(SizeLimit{Bytes: 100, Policy: AllKeysLRU})
	requirePolicy(AllKeysLRU)
	f.update(func(x *Txn) error {
		if text, _, _ := x.Setting(layout.SizeLimitSetting); text != `{"size":100}` {
			t.Errorf("the limit is stored as %s", text)
		}
		return x.StoreSetting(layout.SizeLimitSetting, `{"size":200}`)
	})
	requirePolicy("")
	f.setLimit(SizeLimit{Bytes: 100})
	requirePolicy("")
}
