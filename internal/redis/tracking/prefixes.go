package tracking

import "repld/internal/base/shrinkmap"

// prefixIndex holds the subscribers in broadcast mode by their prefixes. Matching a key costs one
// look-up for each length that a prefix has, however many subscribers there are.
type prefixIndex struct {
	subscribers shrinkmap.Map[string, *subscriberSet]
	lengths     shrinkmap.Map[int, int] // the number of prefixes of each length
}

type subscriberSet = shrinkmap.Map[*Subscriber, bool]

func (x *prefixIndex) add(k *Subscriber) {
	for _, prefix := range k.mode.Prefixes {
		set := x.subscribers.Get(prefix)
		if set == nil {
			set = &subscriberSet{}
			x.subscribers.Put(prefix, set)
			x.lengths.Put(len(prefix), x.lengths.Get(len(prefix))+1)
		}
		set.Put(k, true)
	}
}

func (x *prefixIndex) remove(k *Subscriber) {
	for _, prefix := range k.mode.Prefixes {
		set := x.subscribers.Get(prefix)
		if set == nil {
			continue // k has named the prefix twice
		}
		if set.Delete(k); set.Len() > 0 {
			continue
		}
		x.subscribers.Delete(prefix)
		if n := x.lengths.Get(len(prefix)) - 1; n > 0 {
			x.lengths.Put(len(prefix), n)
		} else {
			x.lengths.Delete(len(prefix))
		}
	}
}

// eachPrefixOf calls fn for each prefix of key that has a subscriber.
func (x *prefixIndex) eachPrefixOf(key string, fn func(prefix string)) {
	for n := range x.lengths.Entries() {
		if n <= len(key) && x.subscribers.Get(key[:n]) != nil {
			fn(key[:n])
		}
	}
}
