package sealing

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"

	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/sharding"
	"repld/wal"
)

// survey holds the answers of all machines to one question.
type survey struct {
	machines map[string]rules.Machine
	// trusted has the addresses at which known data nodes have answered. Other nodes can prevent a
	// restore, but their records are not copied.
	trusted map[string]sharding.Endpoint
	addrs   []string // all that were asked
}

func (v survey) sorted() []rules.Machine {
	return slices.SortedFunc(maps.Values(v.machines), func(a, b rules.Machine) int {
		return cmp.Compare(a.Node, b.Node)
	})
}

func (v survey) dataNodes(lastCheckpoint wal.LSN) (nodes []admin.RestoreNode) {
	for _, m := range v.sorted() {
		if m.Contact == rules.Answered && !m.Witness {
			hasRoom := m.FreeBytes == nil || *m.FreeBytes > 0 // for a new log
			nodes = append(nodes, admin.RestoreNode{
				Node: m.Node, FreeBytes: m.FreeBytes, ApplyDelay: m.ApplyDelay, Quarantined: m.Quarantined,
				HasCheckpoint: hasRoom && m.Checkpoint != 0 && m.Checkpoint <= lastCheckpoint,
			})
		}
	}
	return nodes
}

// askAll asks this node, all that it knows, the members that the answers name, and those that an
// earlier survey has found.
func (s *Service) askAll(ctx context.Context, q question, earlier survey) (survey, error) {
	v := survey{machines: map[string]rules.Machine{}, trusted: map[string]sharding.Endpoint{}}
	asked := map[sharding.Endpoint]*rules.Machine{}
	named := earlier.namedMachines()
	var own rules.Answer
	var ownErr error
	var calls sync.WaitGroup
	calls.Go(func() { own, ownErr = s.answer(ctx, q) })
	for more := true; more; {
		more = len(v.machines) == 0
		known := s.o.Peers.Machines(s.o.Group, named)
		for _, m := range known {
			if asked[m.Endpoint] == nil {
				result := new(rules.Machine)
				asked[m.Endpoint] = result
				calls.Go(func() { *result = s.ask(ctx, m.Endpoint, q) })
				v.addrs = append(v.addrs, m.Addr)
				more = true
			}
		}
		calls.Wait()
		for _, m := range known {
			v.add(m, *asked[m.Endpoint])
		}
		v.machines[s.self.Node] = rules.Machine{
			Node: s.self.Node, Contact: rules.Answered, Answer: own,
		}
		named = v.namedMachines()
	}
	for node, before := range earlier.machines {
		m, found := v.machines[node]
		if !found {
			m = rules.Machine{Node: node, Witness: before.Witness, Problem: errUnreachable.Error()}
		}
		m.Serving = before.Serving && m.Contact == rules.Answered && m.Unreadable == ""
		m.Archived = before.Archived
		v.machines[node] = m
	}
	return v, errors.Join(ownErr, context.Cause(ctx))
}

// namedMachines returns the members and the coordinators in the answers.
func (v survey) namedMachines() (all []admin.GroupMember) {
	for _, m := range v.machines {
		all = append(all, m.Members...)
		for _, seal := range m.Seals {
			all = append(all, admin.GroupMember{Node: seal.Coordinator, Addr: seal.Addr})
		}
	}
	return all
}

// add keeps the best result of a node, which may have been asked at several addresses.
func (v survey) add(m sharding.Machine, result rules.Machine) {
	if m.Trusted && result.Contact == rules.Answered {
		v.trusted[result.Node] = m.Endpoint
	}
	if !m.Trusted {
		result.Membership = rules.Membership{}
	}
	other, seen := v.machines[result.Node]
	if seen && other.Contact >= result.Contact {
		result = other
	}
	result.Witness = m.Witness && (!seen || other.Witness)
	result.Left = m.Left
	v.machines[result.Node] = result
}

func (s *Service) ask(ctx context.Context, to sharding.Endpoint, q question) rules.Machine {
	m := rules.Machine{Node: cmp.Or(to.Node, to.Addr), Contact: rules.NotSealed}
	var response askResponse
	switch err := s.callJSON(ctx, to, callAsk, q, &response); {
	case errors.Is(err, errUnreachable):
		m.Contact, m.Problem = rules.Unreachable, err.Error()
	case err != nil:
		m.Problem = err.Error()
	case response.Error != "":
		m.Problem = response.Error
	case response.Epoch > math.MaxUint32: // no node may use up the epochs
		m.Problem = "it reports an impossible epoch"
	default:
		m.Contact, m.Answer = rules.Answered, response.Answer
	}
	return m
}
