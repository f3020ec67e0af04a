package backend

import "container/heap"

// waitedKey is a key on which commands are blocked.
type waitedKey struct {
	name   [1]string    // see appendDBKey; an array, so that [Waiter.Keys] can share it
	queues []*waitQueue // one for each kind, in no order
	ready  bool         // it is in WaitTable.ready
}

// queueName identifies a waitQueue.
type queueName struct {
	key  *waitedKey
	kind string
}

// waitQueue holds the waiters of one kind on one key, in arrival order.
type waitQueue struct {
	queueName
	index       int // in key.queues
	first, last *waitLink
}

// waitLink is the position of a waiter in one queue. A command that names a key twice has two.
type waitLink struct {
	waiter         *Waiter
	queue          *waitQueue
	previous, next *waitLink
}

func (q *waitQueue) push(l *waitLink) {
	l.queue, l.previous = q, q.last
	if q.last == nil {
		q.first = l
	} else {
		q.last.next = l
	}
	q.last = l
}

// remove takes l out of the queue. l keeps its successor, so that a traversal can go on from it.
func (q *waitQueue) remove(l *waitLink) {
	if l.previous == nil {
		q.first = l.next
	} else {
		l.previous.next = l.next
	}
	if l.next == nil {
		q.last = l.previous
	} else {
		l.next.previous = l.previous
	}
}

// waitOrder merges queues by arrival. It is a heap of the next link of each.
type waitOrder []*waitLink

func (o *waitOrder) Len() int           { return len(*o) }
func (o *waitOrder) Less(i, j int) bool { return (*o)[i].waiter.arrival < (*o)[j].waiter.arrival }
func (o *waitOrder) Swap(i, j int)      { (*o)[i], (*o)[j] = (*o)[j], (*o)[i] }
func (o *waitOrder) Push(l any)         { *o = append(*o, l.(*waitLink)) }

func (o *waitOrder) Pop() any {
	last := len(*o) - 1
	l := (*o)[last]
	(*o)[last], *o = nil, (*o)[:last]
	return l
}

// each calls visit for the waiters of k in arrival order. If visit returns false, it skips the rest
// of that waiter's queue. visit may remove the waiter.
func (o *waitOrder) each(k *waitedKey, visit func(*Waiter) bool) {
	for _, q := range k.queues {
		heap.Push(o, q.first)
	}
	for len(*o) > 0 {
		l := heap.Pop(o).(*waitLink)
		if removed := l.waiter.links == nil; (removed || visit(l.waiter)) && l.next != nil {
			heap.Push(o, l.next)
		}
	}
}
