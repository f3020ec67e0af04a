package server

import (
	"maps"
	"slices"
	"strings"

	"repld/internal/redis/commands"
	"repld/internal/redis/glob"
	"repld/internal/redis/info"
	"repld/internal/redis/pubsub"
)

// pubSubCommands returns the pub/sub commands.
func pubSubCommands() []*commands.Command {
	const quiet = commands.PubSub | commands.Loading | commands.Stale
	const listen = quiet | commands.NoScript | commands.Unbatched
	channels := func(name string, arity int, since, specs, doc string, do func(*call) error) *commands.Command {
		c := &commands.Command{Name: name, Arity: arity, Flags: listen, Specs: specs, Since: since, Doc: doc, Do: withSession(do)}
		if specs != "" {
			c.Keys = commands.KeysAll
		}
		if arity < -1 {
			c.Flags |= commands.Blocking
		}
		return c
	}
	inspect := func(name string, arity int, doc string, do func(*call) error) *commands.Command {
		return &commands.Command{Name: name, Arity: arity, Flags: quiet | commands.ActiveOnly, Doc: doc, Do: withSession(do)}
	}
	return commands.WithDocGroup("pubsub", []*commands.Command{
		channels("subscribe", -2, "2.0.0", "", "Subscribes to channels.", cmdSubscribe),
		channels("unsubscribe", -1, "2.0.0", "", "Unsubscribes from the given channels, or from all.", cmdUnsubscribe),
		channels("psubscribe", -2, "2.0.0", "", "Subscribes to channels that match patterns.", cmdSubscribe),
		channels("punsubscribe", -1, "2.0.0", "", "Unsubscribes from patterns.", cmdUnsubscribe),
		channels("ssubscribe", -2, "7.0.0", "not_key", "Subscribes to shard channels.", cmdSubscribe),
		channels("sunsubscribe", -1, "7.0.0", "not_key", "Unsubscribes from shard channels.", cmdUnsubscribe),
		{Name: "publish", Arity: 3, Flags: quiet | commands.Fast | commands.ActiveOnly | commands.NoRetry, Since: "2.0.0", Doc: "Sends a message to a channel's subscribers on all nodes.", Do: withSession(cmdPublish)},
		{Name: "spublish", Arity: 3, Flags: quiet | commands.Fast | commands.ActiveOnly | commands.NoRetry, Keys: commands.Key1, Specs: "not_key", Since: "7.0.0", Doc: "Sends a message to a shard channel.", Do: withSession(cmdPublish)},
		{Name: "pubsub", Arity: -2, Flags: commands.NoCategories, Since: "2.8.0", Doc: "Inspects subscriptions.", Do: commands.FailMissingSubcommand, Subs: []*commands.Command{
			inspect("channels", -2, "Lists the channels that have subscribers.", cmdPubSubChannels),
			inspect("numsub", -2, "Counts the subscribers of channels.", cmdPubSubNumSub),
			inspect("numpat", 2, "Counts the patterns that have subscribers.", cmdPubSubNumPat),
			inspect("shardchannels", -2, "Lists the shard channels that have subscribers.", cmdPubSubChannels),
			inspect("shardnumsub", -2, "Counts the subscribers of shard channels.", cmdPubSubNumSub),
			commands.HelpSubcommand("server"),
		}},
	})
}

// subscriptionKind derives the kind from a command's prefix, as in PSUBSCRIBE, SSUBSCRIBE or
// SUBSCRIBE.
func subscriptionKind(name string) pubsub.Kind {
	switch {
	case name[0] == 'p' && name != "publish":
		return pubsub.Pattern
	case name != "subscribe" && name[0] == 's':
		return pubsub.Shard
	}
	return pubsub.Channel
}

// confirmSubscription writes the confirmation of a subscribe or unsubscribe, with the new number of
// subscriptions.
func (c *call) confirmSubscription(kind pubsub.Kind, name []byte) {
	names := &c.s.subscriptions.names
	c.W.Push(3)
	c.W.BulkString(c.Cmd.Name)
	if name == nil {
		c.W.Null()
	} else {
		c.W.Bulk(name)
	}
	if kind == pubsub.Shard {
		c.W.Int(int64(len(names[pubsub.Shard])))
	} else {
		c.W.Int(int64(len(names[pubsub.Channel]) + len(names[pubsub.Pattern])))
	}
}

func cmdSubscribe(c *call) error {
	kind := subscriptionKind(c.Cmd.Name)
	if c.s.agent != nil { // only asks whether its user may subscribe
		c.W.Array(0)
		return nil
	}
	// Redis allows the other kinds in MULTI.
	if c.s.pushes.open == nil || c.InExec && kind == pubsub.Shard {
		return c.Fail("ERR " + strings.ToUpper(c.Cmd.Name) + " isn't allowed for a DENY BLOCKING client")
	}
	if o := &c.s.order; o.arriving == nil && !c.InExec {
		o.arriving = c.s.srv.arrivals.watch(c.s)
	}
	if refusal := c.s.srv.relay.Refusal(); refusal != nil {
		return c.Fail(refusal.Error())
	}
	if err := c.askIfSubscriptionAllowed(); err != nil {
		return err
	}
	c.s.srv.relay.Start()
	c.changeSubscriptions(changesOf(kind, c.Args[1:], true), c.confirmChange)
	return nil
}

func changesOf(kind pubsub.Kind, names [][]byte, subscribe bool) []pubsub.Change {
	list := make([]pubsub.Change, len(names))
	for i, name := range names {
		list[i] = pubsub.Change{Topic: pubsub.Topic{Kind: kind, Name: string(name)}, Subscribe: subscribe}
	}
	return list
}

func (c *call) confirmChange(change pubsub.Change) {
	c.confirmSubscription(change.Kind, []byte(change.Name))
}

func cmdUnsubscribe(c *call) error {
	kind := subscriptionKind(c.Cmd.Name)
	if c.Cmd.Name == "unsubscribe" {
		kind = pubsub.Channel
	}
	names := c.Args[1:]
	if len(names) == 0 {
		for _, name := range slices.Sorted(maps.Keys(c.s.subscriptions.names[kind])) {
			names = append(names, []byte(name))
		}
	}
	if len(names) == 0 {
		c.confirmSubscription(kind, nil)
		return nil
	}
	c.changeSubscriptions(changesOf(kind, names, false), c.confirmChange)
	return nil
}

// unsubscribeAll ends all subscriptions, for RESET.
func (c *call) unsubscribeAll() {
	if c.s.info.Subscribed() {
		c.changeSubscriptions(c.s.subscriptions.all(), func(pubsub.Change) {})
	}
}

// changeSubscriptions makes changes, and calls confirm after each to write its confirmation.
func (c *call) changeSubscriptions(changes []pubsub.Change, confirm func(pubsub.Change)) {
	s, su := c.s, &c.s.subscriptions
	// A session on an event loop or under the sequencer lock cannot wait. It then has no
	// subscriptions, or its node has only just stopped being the active.
	asksActive := !s.inLoop && s.submission.seq == nil && s.srv.relay.Follows() &&
		(changes[0].Subscribe || s.info.Subscribed())
	if !asksActive && !su.queued { // after a promotion, changes must not overtake queued ones
		for _, change := range changes {
			su.change(change)
			if !change.Subscribe {
				c.writeHeldMessages()
			}
			confirm(change)
		}
		return
	}
	// These confirmations are part of a larger reply, so the command must wait.
	waits := c.InExec || c.Cmd.Name == "reset"
	su.beginQueueing()
	if !waits {
		s.pushes.hold() // earlier replies may not be sent yet
	}
	for _, change := range changes {
		su.record(change)
		from := c.W.Len()
		confirm(change)
		var reply []byte
		if !waits {
			reply = s.cutReply(from)
		}
		su.queueChange(change, reply)
	}
	if waits {
		su.awaitQueue(s.end.Context())
		if !changes[0].Subscribe {
			c.writeHeldMessages()
		}
		su.endQueueing()
	}
}

// writeHeldMessages puts the messages that are held behind a pipelined SUBSCRIBE before the reply
// that ends a subscription. After it, a RESP2 client would take them for replies. Those that
// arrive between a SUBSCRIBE and an UNSUBSCRIBE of one transaction are dropped.
func (c *call) writeHeldMessages() {
	switch {
	case !c.InExec:
		c.W.Raw(c.s.pushes.takePending())
	case c.W.Proto() == 2 && !c.s.info.Subscribed():
		c.s.pushes.takePending()
	}
}

func cmdPublish(c *call) error {
	c.W.Int(int64(c.s.published.add(subscriptionKind(c.Cmd.Name), c.Args[1], c.Args[2])))
	return nil
}

func channelKind(name string) pubsub.Kind {
	if strings.HasPrefix(name, "shard") {
		return pubsub.Shard
	}
	return pubsub.Channel
}

func (c *call) subscriberScope() pubsub.Scope { return info.SubscriberScope(c.Shared.ClusterMode()) }

// inspectSubscribersLocally makes each node answer PUBSUB itself, for [pubsub.ThisNode].
func inspectSubscribersLocally(t *commands.Table) {
	for _, sub := range t.ByName["pubsub"].Subs {
		sub.Flags &^= commands.ActiveOnly
	}
}

func cmdPubSubChannels(c *call) error {
	if len(c.Args) > 3 {
		return c.FailSubArity()
	}
	at, n := c.W.Len(), 0
	for _, name := range c.s.srv.messages.SubscribedNames(c.subscriberScope(), channelKind(c.Cmd.Name)) {
		if len(c.Args) == 2 || glob.Match(c.Args[2], []byte(name), false) {
			c.W.BulkString(name)
			n++
		}
	}
	c.W.InsertArray(at, n)
	return nil
}

func cmdPubSubNumSub(c *call) error {
	c.W.Array(2 * (len(c.Args) - 2))
	for _, name := range c.Args[2:] {
		c.W.Bulk(name)
		c.W.Int(int64(c.s.srv.messages.CountSubscribers(c.subscriberScope(), channelKind(c.Cmd.Name), string(name))))
	}
	return nil
}

func cmdPubSubNumPat(c *call) error {
	c.W.Int(int64(c.s.srv.messages.CountNames(c.subscriberScope(), pubsub.Pattern)))
	return nil
}
