package keyrestore

import (
	"context"

	"repld/internal/group/usage"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

const (
	// maxTrackedBytes limits the memory of [outdatedKeys]. Its count is then a lower bound.
	maxTrackedBytes = 4 << 20
	bytesPerName    = 64
)

// outdatedKeys finds the keys that were written after the target, and that a later record of the
// same mistake has deleted. The target lacks those writes.
type outdatedKeys struct {
	selected selection
	mistake  predicate.EffectFilter
	written  map[keychange.Name]bool // true once the key is counted
	bytes    int
	target   *admin.KeyTarget
}

// findOutdated reads the first burst of a search again, and adds its outdated keys to target.
func (s *Service) findOutdated(
	ctx context.Context, req admin.KeyTargetRequest, search *recovery.Search, target *admin.KeyTarget,
) (err error) {
	if len(search.Bursts) == 0 || search.Bursts[0].Records == 1 {
		return nil
	}
	o := outdatedKeys{
		selected: newSelection(req.Keys, target.Databases, s.o.Slots),
		written:  map[keychange.Name]bool{}, target: target,
	}
	if o.mistake, err = predicate.Parse(req.Before); err != nil {
		return err
	}
	pace := pacer{busy: s.o.Busy}
	_, err = recovery.Scan(search.At, func(f *wal.Frame) error {
		pace.yield(ctx)
		return f.Each(func(r wal.Record) error {
			changes, err := keychange.DecodeWithOrigin(r, f.Time)
			if r.LSN > search.LSN && !changes.Conversion && !changes.Origin.Expiry && !changes.Origin.Eviction {
				o.add(changes)
			}
			return err
		})
	}, s.o.History.Frames(ctx, search.BurstEnd))
	return err
}

func (o *outdatedKeys) add(changes keychange.Record) {
	for _, e := range changes.Databases {
		for name := range o.written {
			if e.Op == layout.OpClear && name.AffectedBy(e) {
				o.count(name)
			}
		}
	}
	for _, k := range changes.Keys {
		switch _, known := o.written[k.Name]; {
		case o.mistake.MatchesKey(k):
			o.count(k.Name)
		case !known && !k.Deleted && o.bytes < maxTrackedBytes && o.selected.has(k.Name):
			o.written[k.Name] = false
			o.bytes += bytesPerName + len(k.Key)
		}
	}
}

func (o *outdatedKeys) count(name keychange.Name) {
	if counted, written := o.written[name]; counted || !written {
		return
	}
	o.written[name] = true
	o.target.Outdated++
	o.target.Listed = appendListed(o.target.Listed, name.Database, []byte(name.Key), admin.KeyOutdated)
}

// appendListed adds a key to a list, unless that is full.
func appendListed(list []admin.ListedKey, db int, key []byte, verdict admin.KeyVerdict) []admin.ListedKey {
	if len(list) == admin.MaxListedKeys {
		return list
	}
	item := admin.ListedKey{Database: db, Verdict: verdict}
	item.Name, item.Truncated = usage.QuoteName(key)
	return append(list, item)
}
