package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/node"
)

// keep does for a part of the process what a service manager does for the whole: it has run tried again when that fails, ever less often, and tells down why. A node that was removed is tried
// again only at SIGHUP, for a person has to empty its directory first. It gives up on one that may still write.
func (p *program) keep(ctx context.Context, run func() error, down func(error)) error {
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
		told := p.reread() // before anybody can have read why
		if errors.Is(err, node.ErrRemoved) {
			down(fmt.Errorf("%w; send SIGHUP to reopen it", err))
			select {
			case <-told:
				continue
			case <-ctx.Done():
				return err
			}
		}
		down(err)
		select {
		case <-time.After(pause):
		case <-told:
		case <-ctx.Done():
			return nil
		}
	}
}

func mayStillWrite(err error) bool {
	return errors.Is(err, node.ErrStuck) || errors.Is(err, errUnclean)
}
