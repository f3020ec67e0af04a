//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/netns"
)

// site is a cluster as replctl init writes it, on isolated machines that have the paths and
// addresses of the manual. The operator is root, and the nodes run as the user of the service.
type site struct {
	cluster  string
	t        *testing.T
	image    string // root file system that each machine begins with
	backup   string // mounted at /backup/repld on each machine
	network  *netns.Net
	hosts    map[string]*host
	sections []*section // those that the runbook has declared
}

// host is one machine of a site.
type host struct {
	*machine
	site *site
	data string // the data directory in its configuration
}

const (
	serviceUser = "999:999"
	configPath  = "/etc/repld/repld.yml"
	clientCLI   = "REDISCLI_AUTH=$(cat /etc/repld/password) redis-cli -s /run/repld/client.sock "
)

var hostAddresses = map[string]string{
	"a": "192.0.2.11", "b": "192.0.2.12", "c": "192.0.2.13", "d": "192.0.2.14", "w": "192.0.2.15", "e": "192.0.2.16", "z": "192.0.2.20",
	"p": "192.0.2.21", "q": "192.0.2.22", "r": "192.0.2.23",
}

// makeImage returns a root file system with the programs that the runbooks use.
func makeImage(t *testing.T) string {
	image := filepath.Join(t.TempDir(), "image")
	makeMinimalRoot(t, image, "sh", "cat", "chown", "cp", "mkdir", "mv", "redis-cli",
		"base64", "grep", "head")
	for _, name := range []string{"repld", "replctl"} {
		path := cluster.Binary(t, name)
		run(t, "cp", path, filepath.Join(image, "usr/bin"))
		libraries, _ := exec.Command("ldd", path).Output() // fails for a static binary
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			run(t, "cp", "--parents", "--dereference", library, image)
		}
	}
	run(t, "sh", "-c", fmt.Sprintf("cd %s && mkdir -p etc/repld run/repld backup/repld && echo repld:x:%s::/:/bin/sh >> etc/passwd && "+
		"echo repld:x:999: >> etc/group && chmod -R a+rX . && chmod 1777 tmp", image, serviceUser))
	return image
}

func newSite(t *testing.T, image string) *site {
	s := &site{t: t, cluster: "shop", image: image, backup: t.TempDir(), network: cluster.Machines(t), hosts: map[string]*host{}}
	run(t, "chown", serviceUser, s.backup)
	return s
}

// section returns a section that the runbook has declared.
func (s *site) section(title string) *section {
	s.t.Helper()
	i := slices.IndexFunc(s.sections, func(x *section) bool { return strings.HasSuffix(x.name, "#"+title) })
	if i < 0 {
		s.t.Fatalf("the runbook does not declare the section %q", title)
	}
	return s.sections[i]
}

// host returns a machine, and creates it if necessary.
func (s *site) host(name string) *host {
	if s.hosts[name] != nil {
		return s.hosts[name]
	}
	port, err := s.network.Add(name)
	cluster.Must(s.t, err)
	root := filepath.Join(s.t.TempDir(), name)
	run(s.t, "cp", "--archive", "--link", s.image, root)
	h := &host{machine: &machine{Host: port, t: s.t, root: root}, site: s, data: "/var/lib/repld"}
	h.mount(s.backup, "backup/repld", "", syscall.MS_BIND, "")
	h.addAddress(hostAddresses[name])
	s.hosts[name] = h
	return h
}

func (h *host) addAddress(ip string) {
	cluster.Must(h.t, h.Command("ip", "address", "add", ip+"/24", "dev", "eth0").Run())
}

// initialize runs replctl init on machine a, and copies each folder to its machine. Each letter of
// names is a node, and w is a witness. The settings are added to those of the data nodes.
func (s *site) initialize(names string, settings ...string) {
	line := "replctl init " + s.cluster + " --archive file:///backup/repld"
	for _, name := range strings.Split(names, "") {
		line += " " + name + "=" + hostAddresses[name] + map[string]string{"w": ":witness"}[name]
	}
	switch names {
	case "abw":
		line += " --allow-one-copy"
	case "ab": // init insists on a third node
		line += " c=" + hostAddresses["c"]
		settings = append([]string{manualFailover, `peers: [{name: a, addr: "192.0.2.11:7600"}, {name: b, addr: "192.0.2.12:7600"}]`}, settings...)
	}
	s.host("a").must(line)
	for _, name := range strings.Split(names, "") {
		if s.host(name).install(name); name != "w" {
			s.host(name).configure(settings...)
		}
	}
}

// start initializes and starts a cluster, makes a its active, and writes the key kept.
func (s *site) start(names string, settings ...string) (a, b *host) {
	s.initialize(names, settings...)
	return s.startInitialized(names)
}

func (s *site) startInitialized(names string) (a, b *host) {
	for _, name := range strings.Split(names, "") {
		s.host(name).do("systemctl start repld")
	}
	a = s.host("a")
	a.await("a is not the active", func(st admin.ClusterStatus) bool {
		if st.Active != "" {
			_, _ = a.shell("replctl switchover a")
		} else if st.Nodes[0].Failover == nil || st.Nodes[0].Failover.Mode != "automatic" {
			_, _ = a.shell("replctl promote a")
		}
		return st.Active == "a"
	})
	a.awaitRedundancy()
	a.redis("SET kept 1", "OK")
	return a, s.hosts["b"]
}

// install copies the folder of a node from machine a, where replctl init has written it.
func (h *host) install(node string) {
	run(h.t, "sh", "-c", fmt.Sprintf("cp -r %s/* %s", h.site.host("a").hostPath(h.site.cluster+"/"+node), h.hostPath("etc/repld")))
	// Many nodes share the test's machine, whose load must not cause a failover.
	h.configure("heartbeat: {suspect: 4s}")
	if node != "w" {
		h.configure("{disk: {reserve: 1MiB}, wal: {segment_size: 1MiB}}")
	}
}

// configure merges YAML documents into the configuration. A null value removes a setting.
func (h *host) configure(documents ...string) {
	h.t.Helper()
	config := map[string]any{}
	old, _ := os.ReadFile(h.hostPath(configPath)) // a new machine has none
	for _, document := range append([]string{string(old)}, documents...) {
		var more map[string]any
		cluster.Must(h.t, yaml.Unmarshal([]byte(document), &more))
		mergeSettings(config, more)
	}
	text, err := yaml.Marshal(config)
	cluster.Must(h.t, errors.Join(err, os.WriteFile(h.hostPath(configPath), text, 0o600)))
	h.data = fmt.Sprint(config["data"])
}

func mergeSettings(into, more map[string]any) {
	for key, value := range more {
		old, isMap := into[key].(map[string]any)
		if inner, ok := value.(map[string]any); ok && isMap {
			mergeSettings(old, inner)
		} else if into[key] = value; value == nil {
			delete(into, key)
		}
	}
}

// do types a command that must succeed, and returns its output.
func (h *host) do(line string) string {
	h.t.Helper()
	switch line {
	case "systemctl start repld":
		h.startService()
	case "systemctl stop repld":
		cluster.Must(h.t, h.node.Stop(syscall.SIGTERM, harness.RecoveryLimit))
		h.node = nil
	default:
		command, inBackground := strings.CutSuffix(line, " &")
		if !inBackground {
			return h.expect(line, 0)
		}
		h.start("0:0", command)
	}
	return ""
}

// expect types a command that must exit with one of the codes.
func (h *host) expect(line string, codes ...int) string {
	h.t.Helper()
	out, err := h.shell(line)
	h.t.Logf("%s# %s\n%s", h.Name, line, out)
	code := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		h.t.Fatal(err)
	}
	if !slices.Contains(codes, code) {
		h.t.Fatalf("the exit code is %d, want one of %v", code, codes)
	}
	return out
}

// confirm types a command, and then the answer to its question.
func (h *host) confirm(line, answer string) string {
	h.t.Helper()
	return h.do("echo " + answer + " | " + line)
}

// doRest types the remaining commands of a section.
func (h *host) doRest(s *section, oldnew ...string) {
	h.t.Helper()
	for len(s.lines) > 0 {
		h.do(s.next(oldnew...))
	}
}

// redis sends a command through the node's socket, and checks the reply.
func (h *host) redis(command, want string) {
	h.t.Helper()
	if got := h.do(clientCLI + command); got != want {
		h.t.Fatalf("want %q", want)
	}
}

// startService starts the node as its unit does, and waits until it answers.
func (h *host) startService() {
	h.t.Helper()
	h.launch()
	h.until("replctl status --local", `\bROLE\b`)
}

func (h *host) launch() {
	h.must("mkdir -p /var/lib/repld && chown -R repld: /etc/repld /run/repld /var/lib/repld")
	h.node = h.start(serviceUser, "repld --config "+configPath)
}

// kill ends the nodes as a power failure would.
func kill(hosts ...*host) {
	for _, h := range hosts {
		cluster.Must(h.t, h.node.Signal(syscall.SIGKILL))
	}
	for _, h := range hosts {
		<-h.node.Done()
		h.node = nil
	}
}

// await waits until the status satisfies done, as the operator does before the next step.
func (h *host) await(failure string, done func(admin.ClusterStatus) bool) (st admin.ClusterStatus) {
	h.t.Helper()
	cluster.Must(h.t, harness.UntilSlowly(h.t.Context(), waitLong, func() error {
		out, _ := h.shell("replctl status -o json") // the exit code repeats what it prints
		if st = (admin.ClusterStatus{}); json.Unmarshal([]byte(out), &st) != nil || !done(st) {
			return fmt.Errorf("%s: %s", failure, strings.Join(strings.Fields(out), " "))
		}
		return nil
	}))
	return st
}

// awaitRedundancy waits until every member follows the active and counts in a failover.
func (h *host) awaitRedundancy() admin.ClusterStatus {
	h.t.Helper()
	return h.await("the cluster is not redundant", func(st admin.ClusterStatus) bool {
		data, end := 0, uint64(0)
		for _, n := range st.Nodes {
			end = max(end, uint64(n.Durable.LSN))
		}
		for _, n := range st.Nodes {
			if n.Error != "" || n.NotServing != "" || n.Failover != nil && len(n.Failover.Suspects) > 0 {
				return false
			}
			if n.Role == admin.RoleWitness {
				continue
			}
			if data++; n.Node != st.Active && (n.Link != "stream" || !n.Voter || uint64(n.Durable.LSN) < end || n.Sync.K == 0) {
				return false
			}
		}
		return st.Active != "" && (data == 1 || !isAutomatic(st) || len(st.TakeOver.Successors) > 0)
	})
}

func isAutomatic(st admin.ClusterStatus) bool {
	return len(st.Nodes) > 2 && st.TakeOver != nil && st.Nodes[0].Failover != nil && st.Nodes[0].Failover.Mode == "automatic"
}

// awaitArchive waits until the archive has the log of this node, which is the active.
func (h *host) awaitArchive() {
	h.t.Helper()
	h.await("the archive is behind", func(st admin.ClusterStatus) bool {
		return slices.ContainsFunc(st.Nodes, func(n admin.NodeStatus) bool {
			return n.Node == st.Active && n.Archive != nil && n.Archive.Error == "" && n.Archive.Archived == n.Durable
		})
	})
}

// mustServe reads the first key of the cluster and writes a new one.
func (h *host) mustServe() {
	h.t.Helper()
	h.redis("GET kept", "1")
	h.redis("SET served-by "+h.Name, "OK")
}

// finish ends a runbook: the active serves, and if it has a standby, so does its successor.
func (h *host) finish() {
	h.t.Helper()
	st := h.awaitRedundancy()
	active := h.site.hosts[st.Active]
	active.mustServe()
	standbys := slices.DeleteFunc(slices.Clone(st.Nodes), func(n admin.NodeStatus) bool { return n.Role != admin.RoleStandby })
	if len(standbys) == 0 {
		return
	}
	next := h.site.hosts[standbys[0].Node]
	// Nodes that have just started may reach the active, but not yet each other.
	next.await("the successor does not reach the other nodes", func(now admin.ClusterStatus) bool {
		return countAnswers(now) >= countAnswers(st)
	})
	kill(active)
	if !isAutomatic(st) {
		next.do("replctl promote" + map[int]string{1: " --sync 0"}[len(standbys)])
	}
	st = next.await("no standby takes over", func(now admin.ClusterStatus) bool { return now.Active != "" && now.Epoch > st.Epoch })
	next = h.site.hosts[st.Active]
	next.redis("GET served-by", active.Name)
	next.mustServe()
}

func countAnswers(st admin.ClusterStatus) (count int) {
	for _, n := range st.Nodes {
		if n.Error == "" {
			count++
		}
	}
	return count
}

// startStopped starts the node of every machine on which none runs.
func (s *site) startStopped() {
	for _, name := range slices.Sorted(maps.Keys(s.hosts)) {
		if s.hosts[name].node == nil {
			s.hosts[name].startService()
		}
	}
}

// find returns the first group of a pattern in the output of a command.
func (h *host) find(output, pattern string) string {
	h.t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if found == nil {
		h.t.Fatalf("the output lacks %s", pattern)
	}
	return found[len(found)-1]
}
