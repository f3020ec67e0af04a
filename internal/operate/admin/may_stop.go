package admin

import (
	"context"
	"net/http"
	"net/url"
	"slices"
)

// PathMayStop is the path of [MayStop] on the monitoring port, where a refusal has status 503.
const PathMayStop = "/may-stop"

// StopQuery asks whether Node (by default, the receiving node) may stop.
type StopQuery struct{ Node string }

func (q StopQuery) encode() url.Values {
	if q.Node == "" {
		return nil
	}
	return url.Values{"node": {q.Node}}
}

func (StopQuery) decode(params url.Values) (StopQuery, error) {
	return StopQuery{Node: params.Get("node")}, nil
}

// DrainRequest is the request of [Drain].
type DrainRequest struct {
	// ID identifies the command, so that one which gives up does not end the drain of another.
	ID string `json:"id,omitempty"`
	// Cancel ends the drain with that ID instead, or all drains if ID is empty.
	Cancel bool `json:"cancel,omitempty"`
}

// StopCheck says whether a node may stop now, for all of its groups.
type StopCheck struct {
	Node    string `json:"node"`
	MayStop bool   `json:"may_stop"`
	// Ready is set if the node votes and has caught up in every group.
	Ready bool `json:"ready"`
	// Drained is set if Node is the receiving node and has been granted a [Drain].
	Drained bool             `json:"drained,omitempty"`
	Groups  []GroupStopCheck `json:"groups"`
}

// GroupStopCheck is one group's part of a [StopCheck].
type GroupStopCheck struct {
	Group string   `json:"group"`
	Role  string   `json:"role,omitempty"` // of the node; empty if it is unknown
	Why   []string `json:"why,omitempty"`  // reasons against a stop, even after a switchover
	// Refusals has an entry for each of Why, unless the group could not be checked, or an older
	// release has checked it.
	Refusals []Refusal `json:"refusals,omitempty"`
	// Successor is the standby to switch over to, if the node is the active.
	Successor string `json:"successor,omitempty"`
	// NeedsSwitchover is set if the node is the active and would not switch over when it stops.
	NeedsSwitchover bool   `json:"needs_switchover,omitempty"`
	Alone           bool   `json:"alone,omitempty"`   // the group has no other node
	New             bool   `json:"new,omitempty"`     // the group has never had an active
	Unready         string `json:"unready,omitempty"` // why the node is not ready
	// InvalidFiles is the entry of Why that stands for [AlarmInvalidFiles], if there is one.
	InvalidFiles string `json:"invalid_files,omitempty"`
}

// NewStopCheck combines the checks of a node's groups. A group that is being added to established
// ones has nothing to lose, and gets an active only once the nodes have restarted, so its reasons
// are dropped.
func NewStopCheck(node string, groups []GroupStopCheck) StopCheck {
	c := StopCheck{Node: node, Groups: append([]GroupStopCheck{}, groups...)}
	established := slices.ContainsFunc(groups, func(g GroupStopCheck) bool { return !g.New })
	for i, g := range c.Groups {
		if g.New && established {
			c.Groups[i].Why, c.Groups[i].Refusals, c.Groups[i].Unready = nil, nil, ""
		}
	}
	c.MayStop, c.Ready = len(c.Objections()) == 0, len(c.UnreadyReasons()) == 0
	return c
}

// MayDrain reports whether the node may stop once it has switched over.
func (c StopCheck) MayDrain() bool {
	return !slices.ContainsFunc(c.Groups, func(g GroupStopCheck) bool { return len(g.Why) > 0 })
}

// Objections lists the reasons why the node may not stop.
func (c StopCheck) Objections() []string {
	return c.collect(func(g GroupStopCheck) []string {
		if g.NeedsSwitchover && len(g.Why) == 0 {
			return []string{c.Node + " is the active, and automatic failover is off or paused; run replctl drain there"}
		}
		return g.Why
	})
}

// UnreadyReasons lists the reasons why the node is not ready.
func (c StopCheck) UnreadyReasons() []string {
	return c.collect(func(g GroupStopCheck) []string {
		if g.Unready == "" {
			return nil
		}
		return []string{g.Unready}
	})
}

// collect returns the reasons of all groups, each with its group's name if there are several.
func (c StopCheck) collect(reasons func(GroupStopCheck) []string) (all []string) {
	for _, g := range c.Groups {
		for _, why := range reasons(g) {
			if len(c.Groups) > 1 {
				why = "group " + g.Group + ": " + why
			}
			all = append(all, why)
		}
	}
	return all
}

// MayStopProbe returns the handler of [PathMayStop]. A check queries all nodes and needs no login,
// so only one runs at a time.
func MayStopProbe(check func(context.Context, StopQuery) (StopCheck, error)) http.Handler {
	busy := make(chan struct{}, 1)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !requireMethod(w, r, http.MethodGet) {
			return
		}
		select {
		case busy <- struct{}{}:
		case <-r.Context().Done():
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		c, err := check(r.Context(), StopQuery{Node: r.URL.Query().Get("node")})
		<-busy
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case err != nil:
			writeFailure(w, err)
		case c.MayStop:
			writeJSON(w, http.StatusOK, c)
		default:
			writeJSON(w, http.StatusServiceUnavailable, c)
		}
	})
}
