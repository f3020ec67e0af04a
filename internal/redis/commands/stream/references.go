package stream

import (
	"bytes"
	"slices"

	"repld/internal/collection"
	"repld/internal/redis/commands"
)

// refPolicy says how the removal of an entry treats the consumer groups that still refer to it.
type refPolicy uint8

const (
	noPolicy   refPolicy = iota // no option was given; acts as keepRefs
	keepRefs                    // KEEPREF: the entry stays pending
	deleteRefs                  // DELREF: the entry leaves all pending lists
	onlyAcked                   // ACKED: the entry is kept until all groups have acknowledged it
)

func policyArg(c *commands.Call, i int) refPolicy {
	switch {
	case c.ArgIs(i, "keepref"):
		return keepRefs
	case c.ArgIs(i, "delref"):
		return deleteRefs
	case c.ArgIs(i, "acked"):
		return onlyAcked
	}
	return noPolicy
}

// references applies a refPolicy to the groups of a stream.
type references struct {
	policy refPolicy
	groups []*collection.Group // empty if the policy ignores them
}

// openReferences loads the groups that the policy needs. open is nil, or a group that the caller
// changes too.
func openReferences(s *collection.Stream, policy refPolicy, open *collection.Group) (r references, err error) {
	if r.policy = policy; policy != deleteRefs && policy != onlyAcked {
		return r, nil
	}
	err = s.Groups(func(g *collection.Group) error {
		if open != nil && bytes.Equal(g.Name, open.Name) {
			g = open
		}
		r.groups = append(r.groups, g)
		return nil
	})
	return r, err
}

// awaitsDelivery reports whether the policy keeps id and all later entries for a group that has not
// read them.
func (r references) awaitsDelivery(id collection.StreamID) bool {
	return r.policy == onlyAcked && slices.ContainsFunc(r.groups, func(g *collection.Group) bool { return g.Last.Compare(id) < 0 })
}

// prepareRemoval applies the policy to an entry and reports whether it may be removed.
func (r references) prepareRemoval(id collection.StreamID) (bool, error) {
	for _, g := range r.groups {
		if r.policy == deleteRefs {
			if _, err := g.Ack(id); err != nil {
				return false, err
			}
		} else if _, pending, err := g.LookupPending(id); pending || err != nil {
			return false, err
		}
	}
	return !r.awaitsDelivery(id), nil
}

func (r references) save() error {
	for _, g := range r.groups {
		if err := g.Save(); err != nil {
			return err
		}
	}
	return nil
}
