package membership

import (
	"context"
	"testing"

	"repld/failover"
)

// racedToken is a token that another writer replaces with rival just before the first write.
type racedToken struct {
	failover.Store
	record, rival failover.Record
}

func (s *racedToken) Load(context.Context) (failover.Record, error) { return s.record, nil }

func (s *racedToken) CompareAndSet(_ context.Context, rev uint64, next failover.Record) (failover.Record, error) {
	if s.record.Rev < s.rival.Rev {
		s.record = s.rival
	}
	next, err := failover.Advance(s.record, rev, next)
	if err == nil {
		s.record = next
	}
	return s.record, err
}

func TestTokenIsRewrittenAfterOwnChangeButNotAfterPromotion(t *testing.T) {
	for _, rival := range []failover.Record{{Rev: 2, Epoch: 1, Holder: "a"}, {Rev: 2, Epoch: 2, Holder: "b"}} {
		token := &racedToken{record: failover.Record{Rev: 1, Epoch: 1, Holder: "a"}, rival: rival}
		err := rewriteOwnToken(t.Context(), token, "a", 1, "moved")
		want := rival.Holder == "a"
		if (err == nil) != want || (token.record.Reason == "moved") != want {
			t.Errorf("after a write by %s: %v, and the token is %+v", rival.Holder, err, token.record)
		}
	}
}
