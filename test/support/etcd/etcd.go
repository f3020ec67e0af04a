// Package etcd builds the command lines of etcd servers, for tests of the token store and for
// benchmarks.
package etcd

import (
	"fmt"
	"path/filepath"
	"strings"

	"repld/test/support/freeport"
)

// Member is one server of a cluster that has yet to be started.
type Member struct {
	URL  string   // for clients
	Args []string // of the program etcd, for each start
}

// Members declares a cluster with one member on each host, given as an IP address. The members keep
// their data below dir, and use etcd's default timing.
func Members(dir string, hosts ...string) ([]Member, error) {
	firstPort, err := freeport.Range(2 * len(hosts))
	if err != nil {
		return nil, fmt.Errorf("find free ports: %w", err)
	}
	members := make([]Member, len(hosts))
	var initial []string
	for i, host := range hosts {
		name := fmt.Sprint("etcd", i)
		client := fmt.Sprintf("http://%s:%d", host, firstPort+2*i)
		peer := fmt.Sprintf("http://%s:%d", host, firstPort+2*i+1)
		initial = append(initial, name+"="+peer)
		members[i] = Member{URL: client, Args: []string{
			"--name", name, "--data-dir", filepath.Join(dir, name), "--log-level", "error",
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
		}}
	}
	for i := range members {
		members[i].Args = append(members[i].Args, "--initial-cluster", strings.Join(initial, ","))
	}
	return members, nil
}

// Single declares a cluster of one member on the loopback interface.
func Single(dir string) (Member, error) {
	members, err := Members(dir, "127.0.0.1")
	if err != nil {
		return Member{}, err
	}
	return members[0], nil
}
