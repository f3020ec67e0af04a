package protocol

import (
	"errors"
	"fmt"

	"repld/internal/base/slots"
)

// Validate returns an error unless r is of a known kind and has the fields that the kind needs.
func (r *Request) Validate() error {
	switch {
	case r.Kind == KindState, r.Kind == KindDescribe:
		return nil
	case r.ID == "":
		return errors.New("the request names no reshard")
	}
	switch r.Kind {
	case KindResume, KindEnd, KindFence, KindAwait, KindCheck:
		return nil
	case KindSeal, KindOpen:
		return r.Attempt.validate()
	case KindAttach, KindAttached:
		return r.To.validate()
	case KindMoved, KindRetire:
		return errors.Join(r.Attempt.validate(), r.To.validate())
	case KindRelay:
		if r.Relay == nil || r.Relay.Stream == "" {
			return errors.New("the request names no stream")
		}
		return nil
	case KindBegin:
		return r.Plan.Validate()
	case KindPull, KindDigest:
		return r.Pull.validate()
	default:
		return fmt.Errorf("unknown kind of request %.40q", r.Kind)
	}
}

// Validate returns an error unless both clusters have a name and groups with valid slots.
func (p *Plan) Validate() error {
	switch {
	case p == nil:
		return errors.New("the request has no plan")
	case p.Rate < 0:
		return errors.New("the rate is negative")
	}
	return errors.Join(p.From.validate(), p.To.validate())
}

func (a Attempt) validate() error {
	if a == 0 {
		return errors.New("the request names no attempt")
	}
	return nil
}

func (p *Pull) validate() error {
	if p == nil {
		return errors.New("the request has no cursor")
	}
	return validateSlots(p.For, p.Slots)
}

func (c *Cluster) validate() error {
	if c == nil || c.Name == "" || len(c.Groups) == 0 {
		return errors.New("a cluster needs a name and a group")
	}
	for i, g := range c.Groups {
		if c.Group(g.Name) != &c.Groups[i] {
			return fmt.Errorf("cluster %s has two groups named %s", c.Name, g.Name)
		}
		if err := validateSlots(g.Name, g.Slots); err != nil {
			return err
		}
	}
	return nil
}

func validateSlots(group string, ranges []slots.Range) error {
	if group == "" || len(ranges) == 0 {
		return errors.New("a group needs a name and slots")
	}
	for _, r := range ranges {
		if r.First > r.Last || r.Last >= slots.Count {
			return fmt.Errorf("group %s has the invalid slots %v", group, r)
		}
	}
	return nil
}
