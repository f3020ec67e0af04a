package replay

import (
	"repld/internal/kv"
	"repld/internal/kv/keychange"
)

// Coverage says how much of a large value the commands contain. A greater one has less.
type Coverage int

const (
	wholeValue Coverage = iota + 1
	// OnlyChanges means that the commands build on the value from before the records.
	OnlyChanges
	// OnlyRenewal is like OnlyChanges, for a string whose TTL they set without its content.
	OnlyRenewal
)

// noteCoverage updates the coverage of a key whose change is written.
func (p *pass) noteCoverage(k *keychange.Key) {
	if p.coverage[k.Database] == nil {
		p.coverage[k.Database] = map[string]Coverage{}
	}
	switch keys := p.coverage[k.Database]; {
	case k.Meta && k.Entry.Rows == 0:
		delete(keys, k.Key)
	case k.Assigned || k.HasFullValue() || keys[k.Key] == wholeValue:
		keys[k.Key] = wholeValue
	case k.Entry.Type == kv.TypeLargeString && len(k.Elements) == 0:
		keys[k.Key] = OnlyRenewal
	default:
		keys[k.Key] = max(keys[k.Key], OnlyChanges)
	}
}

// partialKeys returns [Report.Partial].
func (p *pass) partialKeys() map[string]Coverage {
	partial := map[string]Coverage{}
	for _, keys := range p.coverage {
		for key, c := range keys {
			if c != wholeValue {
				partial[key] = max(partial[key], c)
			}
		}
	}
	return partial
}
