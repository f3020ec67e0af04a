package clientfleet

import "context"

// ServerCount is the number of [Servers].
const ServerCount = 3

// Servers is a replicated system. Its servers are numbered from 0.
type Servers interface {
	// Routes returns the ways to the active. The first is over TLS, and begins with its address.
	Routes(active int) []Route
	// WaitHealthy waits until the system could fail over, and returns its active.
	WaitHealthy(ctx context.Context) (active int, err error)
	// Failovers returns a number that grows by one with each change of the active.
	Failovers(ctx context.Context) (int, error)
	Kill(ctx context.Context, server int) error
	Start(ctx context.Context, server int) error
	// Restart stops a server as planned, which includes the switchover of an active, and starts it.
	Restart(ctx context.Context, server int) error
	Switchover(ctx context.Context, active int) error
}

// Event changes the active of healthy servers once.
type Event struct {
	Name  string
	Cause func(ctx context.Context, s Servers, active int) error
	kills bool
}

// Kill returns the event that ends the active with SIGKILL.
func Kill() Event {
	return Event{Name: "kill", kills: true, Cause: func(ctx context.Context, s Servers, active int) error { return s.Kill(ctx, active) }}
}

// Events returns a kill, a switchover and a rolling restart.
func Events() []Event {
	return []Event{
		Kill(),
		{Name: "switchover", Cause: func(ctx context.Context, s Servers, active int) error { return s.Switchover(ctx, active) }},
		{Name: "rolling restart", Cause: restartAll},
	}
}

// restartAll restarts the active last.
func restartAll(ctx context.Context, s Servers, active int) error {
	for i := range ServerCount {
		if _, err := s.WaitHealthy(ctx); err != nil {
			return err
		}
		if err := s.Restart(ctx, (active+1+i)%ServerCount); err != nil {
			return err
		}
	}
	return nil
}

// Recover starts the former active if e has killed it, and is then like [Servers.WaitHealthy].
func (e Event) Recover(ctx context.Context, s Servers, former int) (active int, err error) {
	if e.kills {
		if err := s.Start(ctx, former); err != nil {
			return 0, err
		}
	}
	return s.WaitHealthy(ctx)
}
