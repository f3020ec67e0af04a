package setup

import (
	"cmp"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

func (u *updater) writeConfigs() error {
	for _, m := range u.Members {
		f := u.folder(m.Name)
		if f.Data != "" {
			u.Configs = append(u.Configs, filepath.Join(f.dir, ConfigFile))
		}
		doc, err := parseDocument(f.text)
		if err != nil {
			return err
		}
		u.replaceJoin(doc, m)
		u.updateGroups(doc, m)
		u.updateNames(doc)
		u.updateOwnAddress(doc, m)
		usedRaft := defaultsToRaft(doc)
		u.updatePeers(doc)
		if usedRaft && !defaultsToRaft(doc) { // the running nodes keep their store
			doc.set("token.store", scalar("raft"))
		} else if !usedRaft && defaultsToRaft(doc) {
			u.warn("with a witness, token.store now defaults to raft, so no node can be promoted " +
				"until all have restarted with their new files")
		}
		if sameValue(doc.root(), f.doc.root()) {
			continue
		}
		text, err := doc.text()
		if err != nil {
			return err
		}
		if err := u.replace(filepath.Join(f.dir, ConfigFile), f.text, text); err != nil {
			return err
		}
	}
	return nil
}

// replaceJoin writes down what a node that has joined got from the cluster. A lost site has no
// cluster to ask.
func (u *updater) replaceJoin(doc *document, m Member) {
	join := doc.find("join")
	if join.value == nil {
		return
	}
	from, ok := u.withPeers(m.Witness)
	if !ok {
		from = u.model
	}
	if valueOf(doc.get("listen")) == m.addr() && len(itemsOf(doc.get("listen"))) == 1 {
		doc.set("listen", nil) // now the default
	}
	join.name.Value = "peers"
	join.name.LineComment = from.doc.find("peers").name.LineComment
	doc.set("peers", copyValue(from.doc.get("peers"), unchanged))
	for _, s := range from.doc.settings() {
		if _, key := splitKey(s.key); u.Inherits(key, m.Witness) && doc.get(s.key) == nil {
			doc.set(s.key, copyValue(s.value, unchanged))
		}
	}
}

// updateGroups sets the members of the groups that list them, or that lack a data node.
func (u *updater) updateGroups(doc *document, m Member) {
	for _, listed := range u.model.Groups {
		prefix := groupPrefix(listed.Name)
		g := u.groupMembers(listed.Name)
		first := valueOf(doc.get(prefix + "nodes"))
		lacksNode := slices.ContainsFunc(u.Members, func(m Member) bool {
			return !m.Witness && !slices.Contains(g.Nodes, m.Name)
		})
		if doc.get(prefix+"name") == nil || len(g.Nodes) == 0 || (first == "" && !lacksNode) {
			continue
		}
		doc.set(prefix+"nodes", listOf(g.Nodes))
		if u.model.SlotSpace == "" || listed.Slots == "" {
			continue // all other peers are its witnesses
		}
		doc.set(prefix+"witnesses", listOf(g.Witnesses))
		// As in a new cluster, a shard prefers its first node.
		preferred := doc.get(prefix + "failover.preferred")
		if preferred != nil && !slices.Contains(g.Nodes, preferred.Value) {
			preferred.Value = g.Nodes[0]
		}
		switch priority := prefix + "failover.priority"; {
		case first == g.Nodes[0]:
		case m.Name == first:
			doc.set(priority, nil)
		case m.Name == g.Nodes[0] && doc.get(priority) == nil:
			doc.set(priority, scalar("1"))
		}
	}
}

// updateNames corrects the other settings that name nodes. It needs the former peers.
func (u *updater) updateNames(doc *document) {
	for _, s := range doc.settings() {
		group, key := splitKey(s.key)
		nodes := u.groupMembers(group).Nodes
		lacksData := func(name string) bool {
			return !u.holdsData(name) || (nodes != nil && !slices.Contains(nodes, name))
		}
		switch {
		case key == "sync.members":
			u.updateSyncMembers(doc, s.key, valuesOf(s.value), lacksData)
		case key == "failover.preferred" && s.value.Value != "" && lacksData(s.value.Value):
			u.warn("%s was removed with its take_back, because %s has left", s.key, s.value.Value)
			doc.set(s.key, nil)
			doc.set(s.key[:len(s.key)-len(key)]+"failover.take_back", nil)
		}
	}
}

// updateSyncMembers follows the cluster, in which a data node that joins enters the sync set. It
// warns if more nodes may then acknowledge a write than the operator had listed.
func (u *updater) updateSyncMembers(doc *document, key string, listed []string, lacksData func(string) bool) {
	names := slices.DeleteFunc(slices.Clone(listed), lacksData)
	for _, m := range u.Members {
		joined := entryNamed(doc.get("peers"), m.Name) == nil
		if joined && len(listed) > 0 && !lacksData(m.Name) && !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
			u.warn("%s now includes %s; delete it there if it must not count toward sync.k", key, m.Name)
		}
	}
	if len(names) == 0 && len(listed) > 0 {
		u.warn("%s was removed, because its nodes have left; all others count toward sync.k", key)
	}
	doc.set(key, listOf(names))
}

// updateOwnAddress follows replctl node set-address, which does not concern clients.
func (u *updater) updateOwnAddress(doc *document, m Member) {
	f := u.folder(m.Name)
	before := cmp.Or(valueOf(field(f.ownEntry(), "addr")), hostPort(f.host(), f.settings().Port))
	if before == m.addr() {
		return
	}
	host, port := splitAddr(before)
	for _, addr := range slices.Concat(itemsOf(doc.get("listen")), itemsOf(doc.get("announce"))) {
		switch addr.Value {
		case before:
			addr.Value = m.addr()
		case hostPort("", port):
			addr.Value = hostPort("", m.Port)
		}
	}
	if host != m.Host && host == f.host() {
		u.warnOfClientHost(m.Name, host)
	}
}

// ownEntry returns the node's entry in its own peers, or nil.
func (f nodeFolder) ownEntry() *yaml.Node { return entryNamed(f.doc.get("peers"), f.Node) }

// peerNames returns the members in the order of the configuration.
func (u *updater) peerNames() []string {
	var before, names []string
	for _, p := range u.model.Peers {
		before = append(before, p.Name)
	}
	for _, m := range u.Members {
		names = append(names, m.Name)
	}
	return inOrderOf(before, names)
}

func (u *updater) updatePeers(doc *document) {
	peers := ensureField(doc.root(), "peers", yaml.SequenceNode)
	var entries []*yaml.Node
	for _, name := range u.peerNames() {
		m, f := u.member(name), u.folder(name)
		own := copyValue(f.ownEntry(), unchanged)
		if own == nil {
			own = f.newPeerEntry(m.addr())
		}
		entry := cmp.Or(entryNamed(peers, name), own)
		if !slices.Contains(valuesOf(field(entry, "addr")), m.addr()) {
			setField(entry, "addr", quoted(m.addr()))
		}
		if client := field(own, "client"); client != nil {
			setField(entry, "client", client)
		}
		u.moveAddrs(name, field(entry, "heartbeat"))
		entries = append(entries, entry)
	}
	peers.Content = entries
}

func (f nodeFolder) newPeerEntry(addr string) *yaml.Node {
	entry := newEntry(f.Node)
	setField(entry, "addr", quoted(addr))
	if f.node().Witness {
		setField(entry, "role", scalar("witness"))
	} else if port := f.settings().ClientPort; port != 0 {
		setField(entry, "client", quoted(hostPort(f.host(), port)))
	}
	setField(entry, "mode", copyValue(f.doc.get("mode"), unchanged))
	return entry
}

// defaultsToRaft reports whether token.store is unset, and raft because of the peers.
func defaultsToRaft(doc *document) bool {
	if cmp.Or(doc.get("token.store"), doc.get("token.path"), doc.get("token.shared")) != nil {
		return false
	}
	peers := itemsOf(doc.get("peers"))
	hasWitness := slices.ContainsFunc(peers, func(peer *yaml.Node) bool {
		return valueOf(field(peer, "role")) == "witness"
	})
	return len(peers) >= 3 && (hasWitness || valueOf(doc.get("failover.mode")) == "automatic")
}
