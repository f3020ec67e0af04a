package setup

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"repld/internal/base/certfiles"
	"repld/internal/operate/certs"
)

// Install names the files that a node needs at its new host.
type Install struct {
	Node
	Config, Certificate string
	Paths               Paths
}

// checkMoved refuses a mistyped node or former host, which would change nothing. It takes an
// omitted host from the folder.
func (u *updater) checkMoved() error {
	for name, former := range u.Moved {
		m, f := u.member(name), u.folder(name)
		if m == nil || f == nil {
			return fmt.Errorf("--moved: %s is no member with a folder in %s; name one of %s",
				name, u.Dir, strings.Join(u.peerNames(), ", "))
		}
		peerHost, _ := splitAddr(valueOf(field(f.ownEntry(), "addr")))
		if former == "" && peerHost == m.Host && f.host() != m.Host {
			u.warnOfClientHost(name, f.host()) // it may be on a second network
		}
		former = cmp.Or(former, peerHost, f.host())
		u.Moved[name] = former
		known := []string{f.host(), peerHost}
		if !slices.Contains(known, former) && !slices.Contains(known, m.Host) {
			return fmt.Errorf("--moved: %s was not at %s; use --moved %[1]s=%[3]s",
				name, former, f.host())
		}
	}
	return nil
}

func (u *updater) warnOfClientHost(node, host string) {
	u.warn("clients still find %s at %s; if the machine has lost that address, repeat this "+
		"command with --moved %[1]s=%[2]s", node, host)
}

// movesSingleNode reports whether the update only gives a node without peers a new host.
func (u *updater) movesSingleNode() bool {
	if len(u.Moved) != 1 || len(u.Members) != 1 || len(u.folders) != 1 {
		return false
	}
	return len(u.folders[0].Peers) == 0 && len(u.folders[0].Join) == 0
}

// moveHosts replaces the former host in the folder of each node that has moved.
func (u *updater) moveHosts() error {
	for _, name := range slices.Sorted(maps.Keys(u.Moved)) {
		f := u.folder(name)
		to := Install{
			Node: u.member(name).Node, Paths: f.settings().Paths(),
			Config:      filepath.Join(f.dir, ConfigFile),
			Certificate: filepath.Join(f.dir, name+".crt"),
		}
		if err := u.moveCertificate(to); err != nil {
			return fmt.Errorf("renew %s: %w; put a certificate for %s there, "+
				"and repeat this command",
				to.Certificate, err, to.Host)
		}
		if err := u.moveConfig(f, to); err != nil {
			return err
		}
		u.Installs = append(u.Installs, to)
	}
	if u.Installs == nil {
		return nil
	}
	return u.read()
}

// moveCertificate keeps the key and the other hosts, such as the virtual IP.
func (u *updater) moveCertificate(to Install) error {
	chain, err := certs.ReadCerts(to.Certificate)
	if err != nil || chain[0].VerifyHostname(to.Host) == nil {
		return err
	}
	own := chain[0]
	r := certs.Request{Dir: filepath.Join(u.Dir, CADir), Node: to.Name}
	issued := filepath.Join(r.Dir, to.Name+".crt")
	hosts := certfiles.Hosts(own)
	if latest, err := certs.ReadCerts(issued); err == nil { // replctl certs renew writes only this
		hosts = append(hosts, certfiles.Hosts(latest[0])...)
	}
	r.Hosts = []string{to.Host}
	for _, host := range hosts {
		if host != u.Moved[to.Name] && !slices.Contains(r.Hosts, host) {
			r.Hosts = append(r.Hosts, host)
		}
	}
	renewed, err := certs.Renew(r)
	if err != nil {
		return err
	}
	if !bytes.Equal(renewed.RawSubjectPublicKeyInfo, own.RawSubjectPublicKeyInfo) ||
		!bytes.Equal(renewed.AuthorityKeyId, own.AuthorityKeyId) {
		return fmt.Errorf("it was not issued in %s", r.Dir)
	}
	text, err := os.ReadFile(issued)
	if err != nil {
		return err
	}
	return u.replace(to.Certificate, nil, text)
}

// moveConfig changes only the node's own addresses, because others may share its former host.
func (u *updater) moveConfig(f *nodeFolder, to Install) error {
	doc, err := parseDocument(f.text)
	if err != nil {
		return err
	}
	for _, s := range doc.settings() {
		if isOwnAddress(s.key) || strings.HasSuffix(s.key, "client.bind") {
			u.moveAddrs(to.Name, s.value)
		}
	}
	for _, key := range []string{"addr", "client", "heartbeat"} {
		u.moveAddrs(to.Name, field(entryNamed(doc.get("peers"), to.Name), key))
	}
	if sameValue(doc.root(), f.doc.root()) {
		return nil
	}
	if isHostname(to.Host) && !isHostname(u.Moved[to.Name]) {
		u.warn("%s listens at %s, so its machine must not resolve that name to a loopback address",
			to.Name, to.Host)
	}
	text, err := doc.text()
	if err != nil {
		return err
	}
	return u.replace(to.Config, f.text, text)
}

// moveAddrs replaces the former host of a node, if it has one, in a value or a list.
func (u *updater) moveAddrs(node string, addrs *yaml.Node) {
	former, moved := u.Moved[node]
	if !moved {
		return
	}
	for _, addr := range itemsOf(addrs) {
		switch host, port := splitAddr(addr.Value); former {
		case host:
			addr.Value = hostPort(u.member(node).Host, port)
		case addr.Value:
			addr.Value = u.member(node).Host
		}
	}
}

func (u *updater) isFormerHost(addr string) bool {
	host, _ := splitAddr(addr)
	return slices.Contains(slices.Collect(maps.Values(u.Moved)), host)
}

func (u *updater) isNewHost(addr string) bool {
	host, _ := splitAddr(addr)
	return slices.ContainsFunc(u.Installs, func(to Install) bool { return to.Host == host })
}
