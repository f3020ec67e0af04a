package membudget

import "testing"

func TestGroupsShareAQuota(t *testing.T) {
	b := newSmall()
	first, second := b.NewQuota(MessageBacklog), b.NewQuota(MessageBacklog)
	for _, c := range []struct{ first, second, firstLimit, secondLimit int }{
		{16, 0, 16, 8}, {16, 2, 14, 8}, {8, 8, 8, 8}, {0, 0, 16, 16},
	} {
		first.Set(c.first * mib)
		second.Set(c.second * mib)
		if first.Limit() != c.firstLimit*mib || second.Limit() != c.secondLimit*mib {
			t.Errorf("%+v: limits of %d and %d", c, first.Limit(), second.Limit())
		}
		if used := b.Usage().Used(); used != int64(c.first+c.second)*mib {
			t.Errorf("%+v: %d bytes are charged", c, used)
		}
	}
}
