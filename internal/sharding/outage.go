package sharding

import (
	"context"
	"fmt"
	"time"

	"repld/internal/group/alarms"
	"repld/internal/operate/admin"
)

const (
	// alarmShardDown is followed by the name of the group.
	alarmShardDown = "shard-down "
	// promotionTime is how long a failover may take after Assignment.Detection.
	promotionTime = 3 * time.Second
)

// outage is a period in which this node knows no active that serves a group's slots.
type outage struct {
	since time.Time
	due   time.Time // when it has lasted longer than a failover
	down  bool      // due has passed
}

// trackOutageLocked begins, continues or ends the outage of a group, and reports whether the group
// is down.
func (d *Directory) trackOutageLocked(a Assignment, serves bool) (down bool) {
	o, now := d.mu.outages[a.Group], time.Now()
	switch {
	case serves:
		if o != nil && o.down {
			d.o.Logger.Info("shard serves again", "shard", a.Group, "after", now.Sub(o.since))
		}
		delete(d.mu.outages, a.Group)
		return false
	case o == nil:
		d.beginOutageLocked(a.Group, a.Detection+promotionTime)
		return false
	case !o.down && !now.Before(o.due):
		o.down = true
		d.o.Logger.Warn("shard is down", "shard", a.Group, "since", o.since)
	}
	return o.down
}

func (d *Directory) beginOutageLocked(group string, grace time.Duration) {
	o := &outage{since: time.Now(), due: time.Now().Add(grace)}
	d.mu.outages[group] = o
	time.AfterFunc(grace, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.mu.outages[group] == o {
			d.rebuildLocked()
		}
	})
}

// describeOutageLocked marks g as down if it is, and says what to do about it.
func (d *Directory) describeOutageLocked(g *admin.GroupPlacement) {
	o := d.mu.outages[g.Group]
	if o == nil || !o.down {
		return
	}
	g.DownSince = o.since
	switch r := d.mu.best[g.Group]; {
	case r.from.Node == "":
		g.Problem += "; start them, or restore the group if they have lost its data (docs/operating/cluster-mode.md)"
	case g.Problem != "":
	case !r.hasQuorum():
		g.Problem = fmt.Sprintf("it has no active, and %s reaches no majority of its members; see replctl status %s", r.from.Node, g.Group)
	default:
		g.Problem = "it has no active that can serve; see replctl status " + g.Group
	}
}

// ReportOutages raises alarms for the groups that are down, until ctx ends. Each group that runs on
// this node calls it with its own registry, and one of them reports each outage.
func (d *Directory) ReportOutages(ctx context.Context, group string, to *alarms.Registry) error {
	d.setReporter(group, true)
	defer d.setReporter(group, false)
	for {
		texts, changed := d.outagesFor(group)
		for _, a := range d.o.Groups {
			setAlarm(to, alarmShardDown+a.Group, texts[a.Group] != "", texts[a.Group])
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (d *Directory) setReporter(group string, runs bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.reporters[group] = runs
	d.rebuildLocked()
}

// outagesFor returns the alarm texts, by group, that reporter has to raise, and a channel that is
// closed at the next change. A group reports its own outage. The first group that runs here reports
// those of groups that do not.
func (d *Directory) outagesFor(reporter string) (map[string]string, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	first, texts := "", map[string]string{}
	for _, a := range d.o.Groups {
		if first == "" && d.mu.reporters[a.Group] {
			first = a.Group
		}
	}
	for name, o := range d.mu.outages {
		if o.down && (name == reporter || first == reporter && !d.mu.reporters[name]) {
			g := d.groupPlacementLocked(name)
			texts[name] = fmt.Sprintf("shard %s (slots %s) is down: %s", name, g.Slots, g.Problem)
		}
	}
	return texts, d.mu.changed
}

func setAlarm(to *alarms.Registry, name string, raised bool, text string) {
	if raised {
		to.Raise(name, text)
	} else {
		to.Clear(name)
	}
}
