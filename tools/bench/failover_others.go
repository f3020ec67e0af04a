package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"repld/test/support/etcd"
	"repld/test/support/freeport"
	"repld/test/support/proc/redisproc"
)

// sentinelTarget is a Redis master, two replicas and three sentinels.
type sentinelTarget struct{ *machines }

func startSentinelTarget(o failoverOptions, m *machines) (failoverTarget, error) {
	t, program := sentinelTarget{m}, o.program("redis-server")
	firstPort, err := freeport.Range(2 * machineCount)
	if err != nil {
		return nil, err
	}
	master := fmt.Sprint(m.cluster.Nodes[0].Host, ":", firstPort)
	for i, n := range m.cluster.Nodes {
		addr := fmt.Sprint(n.Host, ":", firstPort+i)
		server := redisproc.Server{Dir: m.cluster.Dir, Socket: n.Socket, Addr: addr, Durable: true}
		server.Options = []string{
			"--protected-mode", "no", "--dbfilename", fmt.Sprintf("r%d.rdb", i), "--appenddirname", fmt.Sprint("aof", i),
		}
		if i > 0 {
			server.ReplicaOf = master
		}
		if m.servers[i], err = m.startOn(i, fmt.Sprint("redis", i), program, server.Args()...); err != nil {
			return nil, err
		}
		timeouts := map[string]int{"down-after-milliseconds": 1000, "failover-timeout": 3000}
		args, err := t.configureSentinel(i, fmt.Sprint(n.Host, ":", firstPort+machineCount+i), master, timeouts)
		if err != nil {
			return nil, err
		}
		if _, err := m.startOn(i, fmt.Sprint("sentinel", i), program, args...); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// configureSentinel returns the arguments of a machine's sentinel.
func (t sentinelTarget) configureSentinel(machine int, addr, master string, settings map[string]int) ([]string, error) {
	return redisproc.Sentinel{
		File: t.path(fmt.Sprintf("sentinel%d.conf", machine)), Socket: t.sentinelSocket(machine), Addr: addr,
		Name: "m", Master: master, Quorum: 2, Settings: settings,
	}.Configure()
}

func (t sentinelTarget) redisSocket(machine int) string { return t.cluster.Nodes[machine].Socket }
func (t sentinelTarget) sentinelSocket(machine int) string {
	return t.redisSocket(machine) + "-sentinel"
}

func (t sentinelTarget) dial(machine int) (counterConn, error) {
	return dialRespCounters(t.redisSocket(machine), writeTimeout, "WAIT 1 90")
}

// active returns the master that has replicas. A restarted node also claims to be a master until
// Sentinel reconfigures it.
func (t sentinelTarget) active(context.Context) (int, error) {
	for i := range machineCount {
		info, err := sendInline(t.redisSocket(i), "INFO replication")
		if err == nil && strings.Contains(info, "role:master") && hasLiveReplica(info) {
			return i, nil
		}
	}
	return 0, errors.New("no master has replicas")
}

// hasLiveReplica reports whether a replica has acknowledged recently. An isolated master still
// lists its replicas until they time out.
func hasLiveReplica(info string) bool {
	for line := range strings.Lines(info) {
		recent := strings.Contains(line, "lag=0") || strings.Contains(line, "lag=1")
		if strings.HasPrefix(line, "slave") && strings.Contains(line, "state=online") && recent {
			return true
		}
	}
	return false
}

// healthy also requires that each sentinel has discovered the replicas and the other sentinels.
// That takes seconds, and no failover is possible until then.
func (t sentinelTarget) healthy(ctx context.Context) error {
	master, err := t.active(ctx)
	if err != nil {
		return err
	}
	info, err := sendInline(t.redisSocket(master), "INFO replication")
	if strings.Count(info, "state=online") < 2 {
		return errors.Join(errors.New("fewer than two replicas"), err)
	}
	for i := range machineCount {
		info, err := sendInline(t.sentinelSocket(i), "INFO sentinel")
		if !strings.Contains(info, "status=ok,") || !strings.Contains(info, "slaves=2,sentinels=3") {
			return errors.Join(fmt.Errorf("sentinel %d does not know all replicas and sentinels: %q", i, info), err)
		}
	}
	return nil
}

// etcdTarget is three members with etcd's defaults.
type etcdTarget struct {
	*machines
	members []etcd.Member
}

func startEtcdTarget(o failoverOptions, m *machines) (failoverTarget, error) {
	var hosts []string
	for _, n := range m.cluster.Nodes {
		hosts = append(hosts, n.Host)
	}
	members, err := etcd.Members(m.cluster.Dir, hosts...)
	if err != nil {
		return nil, err
	}
	for i, member := range members {
		if m.servers[i], err = m.startOn(i, fmt.Sprint("etcd", i), o.program("etcd"), member.Args...); err != nil {
			return nil, err
		}
	}
	return etcdTarget{m, members}, nil
}

// client returns a client of one member, on the machine of the clients.
func (t etcdTarget) client(machine int) (*clientv3.Client, error) {
	return newEtcdClient(t.members[machine].URL, grpc.WithContextDialer(
		func(ctx context.Context, addr string) (net.Conn, error) { return t.cluster.Dial(ctx, "tcp", addr) }))
}

func (t etcdTarget) dial(machine int) (counterConn, error) {
	c, err := t.client(machine)
	return etcdCounters{c}, err
}

// leads reports whether a member is the leader. It returns an error if the member is unreachable or
// knows no leader.
func (t etcdTarget) leads(ctx context.Context, machine int) (bool, error) {
	c, err := t.client(machine)
	if err != nil {
		return false, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return etcdLeads(ctx, c)
}

func (t etcdTarget) active(ctx context.Context) (int, error) {
	for i := range machineCount {
		if leads, _ := t.leads(ctx, i); leads {
			return i, nil
		}
	}
	return 0, errors.New("no member leads")
}

func (t etcdTarget) healthy(ctx context.Context) error {
	leaders := 0
	for i := range machineCount {
		leads, err := t.leads(ctx, i)
		if err != nil {
			return err
		}
		if leads {
			leaders++
		}
	}
	if leaders != 1 {
		return fmt.Errorf("%d leaders", leaders)
	}
	return nil
}
