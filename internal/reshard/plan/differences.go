package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/reshard/protocol"
)

// Differences compares the health, logins and limits of each target with those of its sources.
func Differences(s *protocol.Status) []protocol.Difference {
	c := comparison{from: s.Plan.From.Name, to: s.Plan.To.Name}
	c.silence(s.Sources, c.from)
	c.silence(s.Targets, c.to)
	for _, target := range s.Targets {
		c.health(target)
		for _, source := range s.Sources {
			shared := SlotsOf(s.Plan.From, source.Group).Intersect(SlotsOf(s.Plan.To, target.Group))
			if Answered(source) && Answered(target) && shared.Len() > 0 {
				c.logins(source, target)
				c.sizeLimit(source, target)
				c.service(source, target)
			}
		}
	}
	return c.found
}

// comparison collects the differences between two clusters, each once.
type comparison struct {
	from, to string
	found    []protocol.Difference
}

func (c *comparison) add(d protocol.Difference) {
	if !slices.Contains(c.found, d) {
		c.found = append(c.found, d)
	}
}

func (c *comparison) notef(format string, args ...any) {
	c.add(protocol.Difference{Text: fmt.Sprintf(format, args...)})
}

func (c *comparison) riskf(format string, args ...any) {
	c.add(protocol.Difference{Text: fmt.Sprintf(format, args...), RisksData: true})
}

// damageAlarms are the alarms that cast doubt on a copy of the data.
var damageAlarms = []string{"copies-differ", "keys-inconsistent", "state-damaged"}

// silence counts a group that does not answer as a risk, because it may conceal one.
func (c *comparison) silence(groups []protocol.GroupState, cluster string) {
	for _, g := range groups {
		if !Answered(g) {
			c.riskf("group %s of %s does not answer, so it is not compared", g.Group, cluster)
		}
	}
}

func (c *comparison) health(target protocol.GroupState) {
	if target.Service == nil {
		return
	}
	for _, node := range target.Service.Down {
		c.notef("node %s of %s is down", node, c.to)
	}
	for _, name := range target.Service.Alarms {
		isKind := func(kind string) bool { return strings.HasPrefix(name, kind) }
		c.add(protocol.Difference{
			Text:      fmt.Sprintf("group %s of %s has the alarm %s", target.Group, c.to, name),
			RisksData: slices.ContainsFunc(damageAlarms, isKind),
		})
	}
}

func (c *comparison) logins(source, target protocol.GroupState) {
	const onlyIn = "user %s is in the ACL file of %s, but not in that of %s"
	for _, name := range source.Logins.File {
		if !slices.Contains(target.Logins.File, name) {
			c.notef(onlyIn, name, c.from, c.to)
		}
	}
	for _, name := range target.Logins.File {
		switch {
		case slices.Contains(source.Logins.File, name):
		case source.Service != nil && slices.Contains(source.Service.Overridden, name):
		case source.Service != nil && slices.Contains(source.Service.ReplicatedUsers, name):
			text := fmt.Sprintf("the ACL file of %[1]s hides the replicated user %[2]s: "+
				"remove its line on each node of %[1]s, and reload", c.to, name)
			c.add(protocol.Difference{Text: text, RisksAccess: true})
		default:
			c.notef(onlyIn, name, c.to, c.from)
		}
	}
	if source.Logins.Replicated != target.Logins.Replicated {
		c.notef("client.replicated_users is %t in %s, and %t in %s",
			source.Logins.Replicated, c.from, target.Logins.Replicated, c.to)
	}
}

func (c *comparison) sizeLimit(source, target protocol.GroupState) {
	text := func(limit int64) string {
		if limit == 0 {
			return "not set"
		}
		return bytesize.Format(limit)
	}
	if source.SizeLimit != target.SizeLimit {
		c.notef("limits.size of a group is %s in %s, and %s in %s",
			text(source.SizeLimit), c.from, text(target.SizeLimit), c.to)
	}
	const evicts = "%s evicts keys at its size limit, but %s does not"
	if target.Evicts && !source.Evicts {
		c.riskf(evicts, c.to, c.from)
	} else if source.Evicts && !target.Evicts {
		c.notef(evicts, c.from, c.to)
	}
}

func (c *comparison) service(source, target protocol.GroupState) {
	old, next := source.Service, target.Service
	if old == nil || next == nil {
		return // a group has not answered, which is a refusal
	}
	if next.SyncStandbys < old.SyncStandbys {
		c.riskf("group %s of %s acknowledges writes with %s, and %s with %d", target.Group, c.to,
			plural.Count(uint64(next.SyncStandbys), "synchronous standby"), c.from, old.SyncStandbys)
	}
	if old.Automatic && !next.Automatic {
		c.notef("%s fails over automatically, but %s does not", c.from, c.to)
	}
	if old.Archives && !next.Archives {
		c.notef("%s has an archive, but %s has none", c.from, c.to)
	}
	for _, name := range differingKeys(old.Users, next.Users) {
		c.notef("user %s has other passwords or permissions in %s than in %s", name, c.to, c.from)
	}
	for _, name := range differingKeys(old.Limits, next.Limits) {
		c.notef("%s is %s in %s, and %s in %s", name, old.Limits[name], c.from, next.Limits[name], c.to)
	}
}

// differingKeys returns the keys that both maps have with different values, in order.
func differingKeys(a, b map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(key string) bool {
		value, ok := b[key]
		return !ok || value == a[key]
	})
}
