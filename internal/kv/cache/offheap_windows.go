package cache

// offHeap takes Go's heap: here a state is only opened for a look.
func offHeap[T, O any](_ *O, n int64) []T { return make([]T, n) }
