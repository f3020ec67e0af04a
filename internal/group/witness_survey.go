package group

import (
	"context"
	"errors"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/group/peers"
)

// surveyWitnesses asks the witnesses for the log positions that they have seen. It runs
// concurrently with the survey of the data nodes and returns a function that waits for the answers.
// With two data nodes, only a witness can know that the surviving one was restored from an older
// copy (R11).
//
// The promotion rule uses nothing else from these answers, because epochs and sync sets are in the
// token that the witnesses vote on. Witnesses get a survey request in the fence phase too.
func surveyWitnesses(ctx context.Context, witnesses *peers.Client, suspected func(string) bool) (answers func() []failover.Answer) {
	done := make(chan []failover.Answer, 1)
	go func() {
		enough := func([]failover.Answer) bool { return true }
		all := witnesses.Survey(ctx, false, peers.SurveyOptions{Suspected: suspected, Enough: enough}, func(ctx context.Context, peer string) (a failover.Answer, err error) {
			for {
				if err = witnesses.Call(ctx, peer, peers.PathSurvey, nil, &a); !errors.Is(err, peers.ErrNotConnected) {
					return failover.Answer{Role: failover.RoleWitness, Seen: a.Seen}, err
				}
				select { // a node that has just started may connect to the witness shortly
				case <-time.After(election.TickInterval):
				case <-ctx.Done():
					return a, err
				}
			}
		})
		done <- all
	}()
	return func() []failover.Answer { return <-done }
}

// refreshStaleAnswers surveys again the nodes whose answers were superseded by later ones (see
// failover.Overtaken). own returns the answer of node self.
func refreshStaleAnswers(ctx context.Context, all *peers.Client, answers []failover.Answer, self string, own func() failover.Answer) []failover.Answer {
	later := all.WithPeers(failover.Overtaken(answers)).Survey(ctx, false, peers.SurveyOptions{}, func(ctx context.Context, peer string) (a failover.Answer, err error) {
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
	for _, p := range o.OtherNodes() {
		if p.Witness {
			names = append(names, p.Name)
		}
	}
	return names
}
