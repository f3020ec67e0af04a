package cluster

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"repld/test/support/cluster/harness"
)

// specProcess is a process whose configuration is written from the Spec at each start, so that a
// test may change either in between.
type specProcess struct {
	*harness.Node
	owner *Node
}

func (p specProcess) Launch() error {
	settings, err := p.owner.settings()
	if err == nil {
		err = p.WriteConfig(settings...)
	}
	if err != nil {
		return err
	}
	return p.Node.Launch()
}

// settings returns the node's configuration, as arguments of [harness.Node.WriteConfig].
func (n *Node) settings() ([]harness.Settings, error) {
	spec := n.c.Spec
	own := harness.Settings{"cluster": spec.name()}
	if n.Listen != "" {
		own["listen"] = n.Listen
	}
	var texts []string // the parts of the Spec that are YAML
	if n.join != nil {
		maps.Copy(own, n.joinSettings())
	} else {
		n.addMembership(own)
		n.addFailover(own)
		if cert := spec.SentinelTLS; spec.Sentinel && cert != "" {
			own["sentinel.tls_cert"], own["sentinel.tls_key"] = cert, strings.TrimSuffix(cert, ".crt")+".key"
		}
		if !n.Witness {
			n.addDataSettings(own)
		}
		texts = n.sectionTexts()
	}
	if spec.ExtraConfig != nil {
		texts = append(texts, spec.ExtraConfig(n))
	}
	layers, failures := []harness.Settings{own}, []error{}
	for _, text := range texts {
		layer, err := harness.ParseSettings(text)
		layers, failures = append(layers, layer), append(failures, err)
	}
	return layers, errors.Join(failures...)
}

// sectionTexts returns the sections that the Spec gives as YAML.
func (n *Node) sectionTexts() (texts []string) {
	spec := n.c.Spec
	if spec.Token != "" {
		texts = append(texts, "token: "+spec.Token)
	}
	if spec.Automatic && spec.Failover != "" {
		texts = append(texts, "failover:\n"+spec.Failover)
	}
	if !n.Witness && spec.Client != "" {
		texts = append(texts, "client:\n"+spec.Client)
	}
	return texts
}

func (n *Node) addMembership(s harness.Settings) {
	spec := n.c.Spec
	if len(spec.Nodes) == 1 {
		return
	}
	maps.Copy(s, harness.Peers(n.c.Cluster.Nodes[:len(spec.Nodes)]...))
	if n.c.secure() {
		s["tls"] = n.tlsSettings()
	} else {
		s["insecure"] = true
	}
	s["sync.k"] = spec.K
	if spec.Shrink > 0 {
		s["sync.policy"], s["sync.shrink_after"] = "shrink", spec.Shrink
	} else if spec.isPairWithSharedToken() && !n.Witness {
		s["sync.policy"] = "shrink" // as replctl init --allow-one-copy writes it
	}
}

// isPairWithSharedToken reports whether the cluster needs sync.policy shrink to fail over, and may
// have it.
func (s Spec) isPairWithSharedToken() bool {
	data := slices.DeleteFunc(slices.Clone(s.Nodes), func(n NodeSpec) bool { return n.Witness })
	if len(data) != 2 {
		return false
	}
	switch hasWitness := len(s.Nodes) > len(data); s.Token {
	case "":
		return s.Automatic || hasWitness
	case "{}":
		return hasWitness
	}
	isSet := func(text string) bool { return strings.Contains(s.Token, text) }
	return slices.ContainsFunc([]string{"store: raft", "store: etcd", "shared: true"}, isSet)
}

func (n *Node) addFailover(s harness.Settings) {
	spec := n.c.Spec
	if !spec.Automatic {
		return
	}
	s["failover.mode"] = "automatic"
	setPositive(s, "heartbeat.suspect", spec.Suspect)
	if spec.Token == "" {
		s["token.path"], s["token.shared"] = n.c.tokenDir(), true
	}
}

func (n *Node) addDataSettings(s harness.Settings) {
	spec := n.c.Spec
	s["client.standby_reads"], s["admin.http"] = spec.StandbyReads, n.Web
	if spec.Forward {
		s["client.forward"], s["client.forward_wait"] = "on", "60s"
	}
	if n.spec.Delay > 0 {
		s["mode"], s["apply_delay"] = "lagged", n.spec.Delay
	}
	setPositive(s, "wal.segment_size", spec.Segment)
	setPositive(s, "wal.retain", spec.Retain)
	setPositive(s, "limits.commit_timeout", spec.Commit)
	setPositive(s, "limits.stall", spec.Stall)
}

// setPositive sets a size or a duration, unless it is zero.
func setPositive[T ~int64](s harness.Settings, name string, value T) {
	if value > 0 {
		s[name] = value
	}
}
