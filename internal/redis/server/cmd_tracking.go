package server

import (
	"slices"
	"strings"

	"repld/internal/redis/commands"
	"repld/internal/redis/tracking"
)

// trackingOptions holds the arguments of CLIENT TRACKING.
type trackingOptions struct {
	mode          tracking.Mode
	optIn, optOut bool
	redirectID    int64
}

func (c *call) parseTracking() (w trackingOptions, err error) {
	for i := 3; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "redirect") && more:
			i++
			if w.redirectID != 0 {
				return w, c.Fail("ERR A client can only redirect to a single other client")
			}
			if w.redirectID, err = c.IntArg(i); err != nil {
				return w, err
			}
			if c.s.srv.session(w.redirectID) == nil {
				return w, c.Fail("ERR The client ID you want redirect to does not exist")
			}
		case c.ArgIs(i, "prefix") && more:
			i++
			w.mode.Prefixes = append(w.mode.Prefixes, string(c.Args[i]))
		case c.ArgIs(i, "bcast"):
			w.mode.Broadcast = true
		case c.ArgIs(i, "optin"):
			w.optIn = true
		case c.ArgIs(i, "optout"):
			w.optOut = true
		case c.ArgIs(i, "noloop"):
			w.mode.NoLoop = true
		default:
			return w, c.Fail(commands.SyntaxError)
		}
	}
	return w, nil
}

const errOtherMode = "before disabling tracking for this client, and then re-enabling it with a different mode."

// conflictReason returns an error text if the options conflict with each other or with the
// session's current tracking mode, and "" otherwise.
func (w *trackingOptions) conflictReason(t *tracker) string {
	on, m := t.subscriber != nil, &w.mode
	switch {
	case !m.Broadcast && len(m.Prefixes) > 0:
		return "PREFIX option requires BCAST mode to be enabled"
	case on && m.Broadcast != t.mode.Broadcast:
		return "You can't switch BCAST mode on/off " + errOtherMode
	case m.Broadcast && (w.optIn || w.optOut):
		return "OPTIN and OPTOUT are not compatible with BCAST"
	case w.optIn && w.optOut:
		return "You can't specify both OPTIN mode and OPTOUT mode"
	case w.optIn && t.optOut || w.optOut && t.optIn:
		return "You can't switch OPTIN/OPTOUT mode " + errOtherMode
	}
	const overlap = ". Prefixes for a single client must not overlap."
	for i, p := range m.Prefixes {
		for _, q := range t.mode.Prefixes {
			if strings.HasPrefix(p, q) || strings.HasPrefix(q, p) {
				return "Prefix '" + p + "' overlaps with an existing prefix '" + q + "'" + overlap
			}
		}
		for _, q := range m.Prefixes[i+1:] {
			if strings.HasPrefix(p, q) || strings.HasPrefix(q, p) {
				return "Prefix '" + p + "' overlaps with another provided prefix '" + q + "'" + overlap
			}
		}
	}
	return ""
}

// cmdClientTracking implements CLIENT TRACKING ON | OFF [option ...].
func cmdClientTracking(c *call) error {
	w, err := c.parseTracking()
	if err != nil {
		return err
	}
	t := &c.s.tracker
	switch {
	case c.ArgIs(2, "off"):
		c.s.tracker.disable()
	case !c.ArgIs(2, "on"):
		return c.Fail(commands.SyntaxError)
	case c.s.pushes.open == nil:
		return c.Fail("ERR CLIENT TRACKING is not allowed on a link between nodes")
	default:
		if problem := w.conflictReason(t); problem != "" {
			return c.Fail(commands.SingleLine("ERR " + problem))
		}
		if w.mode.Broadcast && len(w.mode.Prefixes)+len(t.mode.Prefixes) == 0 {
			w.mode.Prefixes = []string{""}
		}
		w.mode.Prefixes = slices.Sorted(slices.Values(append(w.mode.Prefixes, t.mode.Prefixes...)))
		t.optIn, t.optOut, t.cachingOverride = w.optIn, w.optOut, false
		t.redirectID.Store(w.redirectID)
		t.redirectBroken.Store(false)
		if c.s.srv.agent == nil {
			t.enable(w.mode, c.s.identity.user)
		} else if err := c.enableThroughRelay(w.mode); err != nil {
			return err
		}
	}
	c.W.OK()
	return nil
}

// cmdClientCaching implements CLIENT CACHING YES | NO.
func cmdClientCaching(c *call) error {
	t, yes := &c.s.tracker, c.ArgIs(2, "yes")
	switch {
	case t.subscriber == nil:
		return c.Fail("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case !yes && !c.ArgIs(2, "no"):
		return c.Fail(commands.SyntaxError)
	case yes && !t.optIn:
		return c.Fail("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case !yes && !t.optOut:
		return c.Fail("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	}
	t.cachingOverride = true
	c.W.OK()
	return nil
}

// redirectClientID returns the ID of the client that receives the invalidations. As in Redis, 0
// means this client and -1 means that tracking is off.
func (t *tracker) redirectClientID() int64 {
	if t.subscriber == nil {
		return -1
	}
	return t.redirectID.Load()
}

func cmdClientGetRedir(c *call) error {
	c.W.Int(c.s.tracker.redirectClientID())
	return nil
}

func cmdClientTrackingInfo(c *call) error {
	t := &c.s.tracker
	flags := []string{"on"}
	for _, f := range []struct {
		name string
		set  bool
	}{
		{"bcast", t.mode.Broadcast}, {"optin", t.optIn}, {"caching-yes", t.optIn && t.cachingOverride}, {"optout", t.optOut}, {"caching-no", t.optOut && t.cachingOverride},
		{"noloop", t.mode.NoLoop}, {"broken_redirect", t.redirectBroken.Load()},
	} {
		if f.set {
			flags = append(flags, f.name)
		}
	}
	if t.subscriber == nil {
		flags = []string{"off"}
	}
	c.W.Map(3)
	c.W.BulkString("flags")
	c.W.Set(len(flags))
	for _, f := range flags {
		c.W.BulkString(f)
	}
	c.W.BulkString("redirect")
	c.W.Int(t.redirectClientID())
	c.W.BulkString("prefixes")
	c.W.Array(len(t.mode.Prefixes))
	for _, p := range t.mode.Prefixes {
		c.W.BulkString(p)
	}
	return nil
}
