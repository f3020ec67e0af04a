package group

import (
	"context"
	"fmt"
	"os/exec"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/doze"
	"repld/internal/base/grid"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
)

const (
	// obstaclesEvery is how often a node looks whether it could be promoted, besides its log.
	obstaclesEvery = 2 * time.Second
	// tokenRounds is in how many of these looks the token's store is asked once whether it takes writes.
	tokenRounds = 3
)

// obstacles are what would keep this node from being promoted, besides its log, as of the last look: answers to a survey wait for no disk and no store.
type obstacles struct {
	hooks *hooks.Runner
	token failover.Store
	bell  *doze.Bell

	checkOwner func(context.Context) error

	unfit     atomic.Pointer[string]
	unwritten atomic.Pointer[string]
}

// writable is a token store that can tell whether a record could be written.
type writable interface {
	Writable(ctx context.Context) error
}

// seeHook looks for the program that has to allow promotions.
func (o *obstacles) seeHook() {
	unfit := ""
	if command := o.hooks.Options().PrePromote; len(command) > 0 {
		if _, err := exec.LookPath(command[0]); err != nil {
			unfit = fmt.Sprintf("its pre_promote hook cannot be run (%v); fix hooks.pre_promote on that node", err)
		}
	}
	o.unfit.Store(&unfit)
}

// seeToken asks the token's store, if that is one which can tell.
func (o *obstacles) seeToken(ctx context.Context) {
	unwritten := ""
	if s, ok := o.token.(writable); ok {
		ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
		defer cancel()
		err := s.Writable(ctx)
		if err == nil {
			err = o.checkOwner(ctx)
		}
		if err != nil {
			unwritten = err.Error()
		}
	}
	if was := admin.Value(o.unwritten.Swap(&unwritten)); unwritten != "" || was != "" {
		o.bell.Ring() // the watchman tells of it
	}
}

// now says why a promotion of this node would be refused now whatever its log has, "" if it would not.
func (o *obstacles) now(ctx context.Context) string {
	o.seeHook()
	o.seeToken(ctx)
	if why := admin.Value(o.unwritten.Load()); why != "" {
		return "the token cannot be written: " + why
	}
	return admin.Value(o.unfit.Load())
}

// run keeps what this node says of its part in a failover true.
func (o *obstacles) run(ctx context.Context) error {
	t := grid.NewTicker(obstaclesEvery)
	defer t.Stop()
	for round := 0; ; round++ {
		o.seeHook()
		if round%tokenRounds == 0 {
			o.seeToken(ctx)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
	}
}
