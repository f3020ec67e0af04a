package replay

import (
	"time"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// lifetime has the expiry times of a large value, in Unix milliseconds, or 0 for never.
type lifetime struct {
	before int64 // of the receiver's value; 0 if the commands do not need that
	after  int64 // the last record
}

// noteLifetimes updates the lifetimes of the keys that a record changes.
func (p *pass) noteLifetimes(r wal.Record, keys []*keychange.Key) error {
	timed := map[keychange.Name]bool{} // the record sets their expiry time, instead of keeping it
	err := layout.WalkEffects(r, func(e layout.Effect) error {
		if e.Row == layout.RowExpiry && e.Op == layout.OpSet {
			timed[keychange.Name{Database: e.Database, Key: string(e.Key)}] = true
		}
		return nil
	})
	for _, k := range keys {
		if !k.Meta || (p.selects != nil && !p.selects(k.Key)) {
			continue
		}
		l, seen := p.lifetimes[k.Database][k.Key]
		switch {
		case k.Entry.Rows == 0:
			delete(p.lifetimes[k.Database], k.Key)
			continue
		case k.Assigned || k.HasFullValue():
			l.before = 0
		case seen:
		case k.OldExpireAt != 0 || timed[k.Name]:
			l.before = k.OldExpireAt
		default:
			l.before = k.Entry.ExpireAt
		}
		l.after = k.Entry.ExpireAt
		if p.lifetimes[k.Database] == nil {
			p.lifetimes[k.Database] = map[string]lifetime{}
		}
		p.lifetimes[k.Database][k.Key] = l
	}
	return err
}

// omitExpired omits the renewed values that the receiver no longer has, and sets the deadline for
// the others.
func (p *pass) omitExpired(now time.Time) {
	for _, keys := range p.lifetimes {
		for key, l := range keys {
			renewed := l.before != 0 && (l.after == 0 || l.after > max(l.before, now.UnixMilli()))
			switch expiry := time.UnixMilli(l.before); {
			case !renewed || p.Omitted[key] != nil:
			case !expiry.After(now):
				p.Omitted[key] = errExpired
				p.omitSourcesOf(key)
			case p.Deadline.IsZero() || expiry.Before(p.Deadline):
				p.Deadline = expiry
			}
		}
	}
}
