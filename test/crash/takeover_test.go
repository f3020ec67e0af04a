//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"repld/internal/operate/admin"
	"repld/test/support/faultfs"
)

// checkRecovery starts both nodes on the images of a crash before operation n and promotes the
// first eligible one without allowing data loss. The other must follow it, and everything acked or
// promised must be present.
func (p *pair) checkRecovery(n int, first string, disks map[string]*faultfs.Disk) (way string, err error) {
	q := newPair(p.model, disks)
	err = q.recover(p, n, first)
	return q.override, err
}

func (q *pair) recover(p *pair, n int, first string) (err error) {
	defer func() {
		for _, h := range q.hosts {
			if h.node == nil {
				continue
			}
			if h.cancel == nil {
				err = errors.Join(err, h.node.Close())
			} else if stopped := h.stop(); err == nil {
				err = stopped
			}
		}
	}()
	for name, h := range q.hosts {
		if err := h.open(); err != nil {
			h.node = nil
			return fmt.Errorf("open %s: %w", name, err)
		}
		if got, want := h.status().Epoch, p.model.promised(name, n); got < want {
			return fmt.Errorf("%s is in epoch %d, %d was promised (R3)", name, got, want)
		}
	}
	for _, h := range q.hosts {
		if err := h.run(); err != nil {
			return err
		}
	}
	active, err := q.takeOver(first)
	if err != nil {
		return err
	}
	if err := q.waitSettled(active); err != nil {
		return err
	}
	var copies [][]string
	for _, name := range both {
		found, err := q.hosts[name].readAll()
		if err == nil {
			err = p.model.check(n, found)
		}
		if err != nil {
			return fmt.Errorf("on %s, %s active: %w", name, active, err)
		}
		copies = append(copies, found)
	}
	if !slices.Equal(copies[0], copies[1]) {
		return errors.New("the copies differ (N3)")
	}
	return nil
}

// takeOver promotes a node, preferably first, and returns its name. It accepts two kinds of
// persistent refusal, applies the override that each suggests, and counts it:
//
//   - No node has any record, but the token shows a granted epoch. No write was acked then (R11).
//   - The rule needs grants from both nodes, but at most one is a voter with data, because the
//     first active lost its first record after replicating it. The other node then has every acked
//     write, and the subsequent check still allows no loss.
func (p *pair) takeOver(first string) (active string, err error) {
	order := slices.Clone(both)
	if first != order[0] {
		slices.Reverse(order)
	}
	var req admin.PromoteRequest
	refused := 0
	err = until(func() error {
		if p.meshed() {
			refused++
		}
		var errs []error
		for _, name := range order {
			err := p.hosts[name].promote(req)
			if err == nil {
				active = name
				return nil
			}
			errs = append(errs, fmt.Errorf("promote %s: %w", name, err))
		}
		failed := errors.Join(errs...)
		full := slices.DeleteFunc(slices.Clone(both), func(name string) bool { return p.hosts[name].status().Blank })
		voters := slices.DeleteFunc(slices.Clone(full), func(name string) bool { return !p.hosts[name].status().Voter })
		switch {
		case refused < 20:
		case strings.Contains(failed.Error(), "use --bootstrap to start with no data"):
			req.Bootstrap, p.override = true, "--bootstrap"
		case len(voters) == 1:
			req.AllowDataLoss, p.override, order = true, "--allow-data-loss", voters
		case len(full) == 1:
			req.AllowDataLoss, p.override, order = true, "--allow-data-loss", full
		}
		return failed
	})
	return active, err
}

// meshed reports whether each node reaches the other.
func (p *pair) meshed() bool {
	for _, h := range p.hosts {
		for _, s := range h.node.Status(context.Background(), false).Nodes {
			if s.Error != "" {
				return false
			}
		}
	}
	return true
}
