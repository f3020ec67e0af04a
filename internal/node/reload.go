package node

import (
	"slices"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/group/eviction"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
)

// SetHooks replaces the hook programs.
func (n *Node) SetHooks(o settings.Hooks) { n.group.SetHooks(o) }

// SetHooks replaces the hook programs. A witness runs only the alarm hook.
func (w *Witness) SetHooks(o settings.Hooks) { w.hooks.SetOptions(o) }

// maxFaultBytes bounds the text of a fault, which is part of each status.
const maxFaultBytes = 1000

// SetFileFault reports why the node could not start from its files. nil ends the alarm.
func (m *member) SetFileFault(fault error) {
	if fault == nil {
		m.alarms.Clear(admin.AlarmInvalidFiles)
		return
	}
	text := strings.NewReplacer("\n  ", "; ", "\n", "; ").Replace(fault.Error())
	if len(text) > maxFaultBytes {
		text = strings.ToValidUTF8(text[:maxFaultBytes], "") + "…"
	}
	m.alarms.Raise(admin.AlarmInvalidFiles,
		"a changed file is not in force, and the next start would fail: "+text)
}

// UsesPeers reports whether listed has exactly the current members, with the addresses in force.
func (m *member) UsesPeers(listed failover.Roster) bool {
	current := append(m.o.OtherNodes(), m.o.Own)
	return len(listed) == len(current) && !slices.ContainsFunc(listed, func(p failover.Peer) bool {
		is, found := current.Find(p.Name)
		started, configured := m.o.ConfiguredNodes().Find(p.Name)
		// Without an entry in the file, a node is known by the address that it advertises.
		advertised := !configured || m.o.Joined
		if p.Name == m.o.Name {
			advertised = p.Client != "" && p.Client == m.o.AdvertisedAddr
		}
		sameClient := p.Client == started.Client || advertised
		return !found || !sameClient || !slices.Equal(p.Addrs(), is.Addrs()) ||
			p.Heartbeat != is.Heartbeat || p.Witness != is.Witness
	})
}

// Limits holds the limits that can be changed at run time. See Options for their meaning.
type Limits struct {
	Clients      int
	Idle, Script time.Duration
	BulkRate     int64
	Size         eviction.Limit
}

// SetLimits applies the limits of a reloaded configuration. Existing connections stay open, and a
// value of CONFIG SET stays unless its limit has changed.
func (n *Node) SetLimits(l Limits) error {
	n.group.Sender.SetBulkRate(l.BulkRate)
	n.group.ReloadSizeLimit(l.Size)
	n.server.SetScriptLimit(l.Script)
	return n.server.ReloadClientLimits(l.Clients, l.Idle)
}
