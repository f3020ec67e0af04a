package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/node"
)

// supervise acts as a service manager for one part of the process. When run fails, it passes the
// error to down and retries with exponential backoff. A removed node is retried only on SIGHUP,
// because an operator must empty its directory first. A node that may still be writing is never
// retried. A value on retry, which may be nil, ends the backoff.
func (p *Process) supervise(ctx context.Context, retry <-chan struct{}, run func() error, down func(error)) error {
	for pause := time.Second; ; pause = min(2*pause, time.Minute) {
		began := time.Now()
		err := run()
		if ctx.Err() != nil {
			return err
		}
		if mayStillWrite(err) {
			down(fmt.Errorf("%w; restart repld to reopen it", err))
			return err
		}
		if time.Since(began) > time.Minute {
			pause = time.Second
		}
		sighup := p.nextReload() // subscribe before an operator can see the error and react
		if errors.Is(err, node.ErrRemoved) {
			down(fmt.Errorf("%w; send SIGHUP to reopen it", err))
			select {
			case <-sighup:
				continue
			case <-ctx.Done():
				return err
			}
		}
		down(err)
		select {
		case <-time.After(pause):
		case <-sighup:
		case <-retry:
		case <-ctx.Done():
			return nil
		}
	}
}

func mayStillWrite(err error) bool {
	return errors.Is(err, node.ErrShutdownIncomplete) || errors.Is(err, ErrUnclean)
}
