// Package writebehind lets a producer fill one buffer while another goroutine writes the last one.
package writebehind

// Buffers is a pair of buffers. It is not safe for concurrent use. The zero value is ready, and
// [Buffers.Wait] must be the last call.
type Buffers[T any] struct {
	// Current is the buffer that the producer fills.
	Current T

	previous T
	done     chan error // nil unless previous is being written
	err      error
}

// Swap waits for the previous write, and starts that of the current buffer, which write must empty.
// Once a write has failed, it only returns that error.
func (b *Buffers[T]) Swap(write func(*T) error) error {
	if err := b.Wait(); err != nil {
		return err
	}
	b.Current, b.previous = b.previous, b.Current
	done := make(chan error, 1)
	b.done = done
	go func() { done <- write(&b.previous) }()
	return nil
}

// Flush is like [Buffers.Swap], but also waits for the new write.
func (b *Buffers[T]) Flush(write func(*T) error) error {
	if err := b.Swap(write); err != nil {
		return err
	}
	return b.Wait()
}

// Wait waits until no write runs, and returns the first error.
func (b *Buffers[T]) Wait() error {
	if b.done != nil {
		b.err = <-b.done
		b.done = nil
	}
	return b.err
}
