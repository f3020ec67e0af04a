package tracking

import "slices"

// readers is the set of subscribers that have read a key since it last changed.
type readers struct {
	list  []*Subscriber
	index map[*Subscriber]bool // nil for a short list
}

// maxLinearReaders is the length of the longest list that is searched without an index.
const maxLinearReaders = 16

func (r *readers) contains(k *Subscriber) bool {
	if r.index != nil {
		return r.index[k]
	}
	return slices.Contains(r.list, k)
}

// add adds a new reader. Before the list grows, it drops the subscribers that have left, so that a
// key which never changes does not collect every client that has ever read it.
func (r *readers) add(k *Subscriber) {
	if n := len(r.list); n > 0 && n == cap(r.list) {
		live := slices.DeleteFunc(r.list, func(k *Subscriber) bool { return k.client == nil })
		*r = readers{list: append(make([]*Subscriber, 0, max(1, 2*len(live))), live...)}
		if cap(r.list) > maxLinearReaders {
			r.index = make(map[*Subscriber]bool, len(live))
			for _, k := range live {
				r.index[k] = true
			}
		}
	}
	if r.list = append(r.list, k); r.index != nil {
		r.index[k] = true
	}
}
