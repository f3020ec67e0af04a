package server

import (
	"bytes"
	"context"
	"errors"

	"repld/internal/kv"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/keyspace"
	"repld/internal/redis/params"
	"repld/internal/redis/resp"
)

// This file lets programs turn on keyspace events. Each sets the classes that it needs, without
// regard to the others, so its value is united with the effective one.

// addMark begins a value with which a standby asks the active for a union. The standby calls with
// its own rights, so the value would otherwise replace the effective one.
const addMark = "+"

// addedEvents returns the value of a CONFIG SET that may only add classes of keyspace events. That
// holds for every login of an agent, because no agent administers a node (R40).
func (c *call) addedEvents() (value []byte, adds bool) {
	s := c.s
	if !acl.ConcernsOnlyEvents(c.Cmd, c.Args) {
		return nil, false
	}
	if user := s.identity.user; s.agent != nil || (user != nil && !user.Commands[c.Cmd.Full]) {
		return c.Args[3], true
	}
	value, marked := bytes.CutPrefix(c.Args[3], []byte(addMark))
	return value, marked && s.relayed
}

// addEvents answers such a CONFIG SET.
func (c *call) addEvents(value []byte) error {
	classes, valid := keyspace.ParseClasses(string(value))
	var err error
	switch s := c.s.srv; {
	case !valid:
		//lint:ignore ST1005 the words of Redis
		err = errors.New(params.InvalidEventClass)
	case c.Txn != nil: // inside EXEC
		err = s.uniteEvents(c.Txn, classes)
	case c.ctx == nil:
		err = errSetInTransaction
	default:
		err = c.addEventsAtActive(classes)
	}
	if err != nil {
		return params.FailSet(&c.Call, keyspace.Parameter, err.Error())
	}
	c.W.OK()
	return nil
}

func (c *call) addEventsAtActive(classes keyspace.Class) error {
	s := c.s.srv
	ctx, cancel := context.WithTimeout(c.ctx, s.opts.ForwardWait)
	defer cancel()
	if from := s.opts.Messages; from != nil && !from.Active() && !c.s.relayed {
		err := c.setAtActive(ctx, keyspace.Parameter, addMark+classes.String(), func(applied string) bool {
			has, _ := keyspace.ParseClasses(applied) // it was checked when it was set
			return has&classes == classes
		})
		if err != nil && err.Error() == params.InvalidEventClass { // release 0.9.0 refuses the mark
			return errors.New("the active is too old for this user's right: upgrade it")
		}
		return err
	}
	err := commitRecord(ctx, s.opts.Backend.Submit, func(t *kv.Txn) error { return s.uniteEvents(t, classes) })
	// Many programs ignore the reply. After a refusal, an agent sends the command again, which is
	// harmless even if its record has survived.
	switch refusal, coded := errors.AsType[*resp.Error](err); {
	case err == nil, c.s.agent == nil:
	case coded:
		c.s.refused = refusal
	case !s.opts.Backend.Active():
		c.s.refused = backend.MasterDownError()
	}
	return err
}

// uniteEvents stores and applies the union of added and the effective classes. It runs under the
// sequencer lock, or two programs that start together could remove each other's classes.
func (s *Server) uniteEvents(t *kv.Txn, added keyspace.Class) error {
	value, stored, err := t.Setting(keyspace.Parameter)
	if err != nil {
		return err
	}
	if !stored {
		value = s.opts.Events
	}
	effective, _ := keyspace.ParseClasses(value) // both were checked when they were set
	union := (effective | added).String()
	// Some programs repeat the command on each connection. The first is stored even if it adds
	// nothing, because the next active may have another client.events.
	if !stored || added&^effective != 0 {
		if err := t.StoreSetting(keyspace.Parameter, union); err != nil {
			return err
		}
	}
	return s.config.Configure(keyspace.Parameter, union)
}
