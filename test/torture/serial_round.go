package torture

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"repld/test/torture/serial"
	"repld/test/torture/workload"
)

// pipelinePace multiplies Options.Pace, which is meant for one command, for a whole pipeline.
const pipelinePace = 10

// serialRound is one fault under load. Each round has its own keys and history, so a long run
// needs little memory and stops at the first violation.
type serialRound struct {
	*serialRun
	workloads map[string]*workload.Load // by group
}

// runRound checks the history even if the cluster did not recover, because it may show the cause.
func (s *serialRun) runRound(fault serialFault) error {
	r := &serialRound{serialRun: s, workloads: map[string]*workload.Load{}}
	for _, group := range serialGroups {
		r.workloads[group] = workload.New(workload.Options{
			Prefix: fmt.Sprintf("%s:%d:", group, s.row.Rounds),
			Seed:   s.rnd.Uint64(),
			Pace:   pipelinePace * s.o.Pace,
		})
	}
	err := r.injectUnderLoad(fault)
	r.setIdle(true)
	for _, group := range serialGroups {
		r.workloads[group].Stop()
		if err == nil {
			err = r.retry("final read of group "+group, func() error { return r.readFinal(group) })
		} else {
			_ = r.readFinal(group) // the round has failed already
		}
		err = errors.Join(checkSerialHistory(r.workloads[group], group, r.dir, r.row), err)
	}
	return err
}

func (r *serialRound) injectUnderLoad(fault serialFault) error {
	for group, l := range r.workloads {
		prepare := func() error { return l.Prepare(r.ctx, r.activeRoute(group)) }
		if err := r.retry("first write to group "+group, prepare); err != nil {
			return err
		}
		for _, route := range r.routes(group) {
			l.Start(r.ctx, route)
		}
	}
	if err := r.awaitClients(); err != nil {
		return err
	}
	if err := fault.inject(r); err != nil {
		return err
	}
	if err := r.awaitHealthy(); err != nil {
		return err
	}
	return r.awaitClients()
}

func (r *serialRound) setIdle(idle bool) {
	for _, l := range r.workloads {
		l.SetIdle(idle)
	}
}

// awaitClients waits until every client of every member has completed a new step (R12).
func (r *serialRound) awaitClients() error {
	since := time.Now()
	return r.until(recoveryLimit, "progress of all clients", func() error {
		for group, l := range r.workloads {
			for _, route := range r.routes(group) {
				if err := l.Progress(route, since); err != nil {
					return fmt.Errorf("group %s: %w", group, err)
				}
			}
		}
		return nil
	})
}

func (r *serialRound) readFinal(group string) error {
	snapshot, err := r.workloads[group].ReadFinal(r.ctx, r.activeRoute(group))
	if err == nil {
		r.snapshots[group] = append(r.snapshots[group], snapshot)
	}
	return err
}

// checkSerialHistory adds a history's counts to row and returns the first anomaly of each kind. It
// saves a history that has any in dir.
func checkSerialHistory(l *workload.Load, group, dir string, row *Row) error {
	txns, err := l.History()
	countTransactions(row, txns)
	counts := map[serial.Kind]int{}
	for _, a := range serial.Check(txns) {
		if counts[a.Kind]++; counts[a.Kind] == 1 {
			err = errors.Join(err, errors.New(a.String()))
		}
	}
	if err == nil {
		return nil
	}
	row.Lost += counts[serial.LostWrite] + counts[serial.TakenForNobody]
	path := filepath.Join(dir, "history-"+group+".jsonl")
	return errors.Join(
		fmt.Errorf("the history of group %s is not strictly serializable (%s)", group, path),
		err, saveHistory(path, txns))
}

func countTransactions(row *Row, txns []serial.Txn) {
	for _, t := range txns {
		if t.Outcome == serial.Committed {
			row.Checked++
		}
		switch {
		case !slices.ContainsFunc(t.Ops, serial.Op.Writes), t.Abandoned:
		case t.Outcome == serial.Unknown:
			row.Unknown++
		case t.Outcome == serial.Refused:
			row.Refused++
		case t.Ops[0].Verb == serial.Pop:
			row.Jobs += len(t.Ops[0].Values)
		default:
			row.Acked++
		}
	}
}

func saveHistory(path string, txns []serial.Txn) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	for _, t := range txns {
		if err := encoder.Encode(t); err != nil {
			return err
		}
	}
	return os.WriteFile(path, lines.Bytes(), 0o644)
}
