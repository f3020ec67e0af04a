package group

import (
	"context"
	"errors"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/group/peers"
)

// askWitnesses asks the witnesses how far they saw the logs, while the data nodes are asked, too; the function that it returns waits for their answers. In a cluster of two data nodes nobody else
// knows that the only one left was put back from an older copy (R11). Nothing else in the answers takes part in the promotion rule: epochs and sync sets are in the token that the witnesses
// vote on. They are asked for a survey in the fence phase as well, which every version answers; an older one has seen nothing.
func askWitnesses(ctx context.Context, witnesses *peers.Others, suspected func(string) bool) (answers func() []failover.Answer) {
	done := make(chan []failover.Answer, 1)
	go func() {
		enough := func([]failover.Answer) bool { return true }
		all := witnesses.Survey(ctx, false, peers.Terms{Suspected: suspected, Enough: enough}, func(ctx context.Context, peer string) (a failover.Answer, err error) {
			for {
				if err = witnesses.Call(ctx, peer, peers.PathSurvey, nil, &a); !errors.Is(err, peers.ErrUnreached) {
					return failover.Answer{Role: failover.RoleWitness, Seen: a.Seen}, err
				}
				select { // a node that just started may be a moment from its session with the witness
				case <-time.After(election.TickEvery):
				case <-ctx.Done():
					return a, err
				}
			}
		})
		done <- all
	}()
	return func() []failover.Answer { return <-done }
}

// askOvertaken asks those nodes once more whose answers to a survey were overtaken by later ones (failover.Overtaken). own is the answer of node self.
func askOvertaken(ctx context.Context, all *peers.Others, answers []failover.Answer, self string, own func() failover.Answer) []failover.Answer {
	later := all.Among(failover.Overtaken(answers)).Survey(ctx, false, peers.Terms{}, func(ctx context.Context, peer string) (a failover.Answer, err error) {
		if peer == self {
			return own(), nil
		}
		err = all.Call(ctx, peer, peers.PathSurvey, nil, &a)
		return a, err
	})
	return failover.Renewed(answers, later)
}

// WitnessPeers lists the peers that hold no data.
func (o *Options) WitnessPeers() (names []string) {
	for _, p := range o.Others() {
		if p.Witness {
			names = append(names, p.Name)
		}
	}
	return names
}
