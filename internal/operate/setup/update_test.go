package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/config"
)

// saved is a folder that init has written.
type saved struct {
	*Cluster
	t *testing.T
}

func newSaved(t *testing.T, shards int) saved {
	c := cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness")
	c.Shards = shards
	noError(t, c.WriteFiles())
	return saved{c, t}
}

func (s saved) read(name string) string {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, name))
	noError(s.t, err)
	return string(text)
}

func (s saved) write(name, text string) {
	noError(s.t, os.WriteFile(filepath.Join(s.Dir, name), []byte(text), 0o600))
}

// edit replaces text in the configurations of nodes with one-letter names, and appends more.
func (s saved) edit(nodes, more string, oldnew ...string) {
	for _, node := range nodes {
		name := string(node) + "/" + ConfigFile
		s.write(name, strings.NewReplacer(oldnew...).Replace(s.read(name))+more)
	}
}

func (s saved) expect(name string, parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		if text := s.read(name); !strings.Contains(text, part) {
			s.t.Errorf("%s lacks %q:\n%s", name, part, text)
		}
	}
}

func (s saved) load(node string) *config.Config {
	s.t.Helper()
	c, err := config.Load(config.LoadOptions{File: filepath.Join(s.Dir, node, ConfigFile)})
	noError(s.t, err)
	return c
}

// request takes members, and -NAME for a node that has left.
func (s saved) request(nodes string, groups ...string) Update {
	u := Update{Cluster: s.Name, Dir: s.Dir, Inherits: config.IsInherited}
	for arg := range strings.FieldsSeq(nodes) {
		if name, left := strings.CutPrefix(arg, "-"); left {
			u.Removed = append(u.Removed, name)
			continue
		}
		m, err := ParseMember(arg)
		noError(s.t, err)
		u.Members = append(u.Members, m)
	}
	for _, arg := range groups {
		g, err := ParseGroupMembers(arg)
		noError(s.t, err)
		u.Groups = append(u.Groups, g)
	}
	return u
}

// update also checks that all members then have the same peers, and that a repetition does nothing.
func (s saved) update(nodes string, groups ...string) UpdateResult {
	s.t.Helper()
	u := s.request(nodes, groups...)
	result, err := u.Apply()
	noError(s.t, err)
	first := s.load(u.Members[0].Name).Peers
	same := func(a, b config.Peer) bool { return a.Addr == b.Addr && a.Client == b.Client }
	for _, m := range u.Members {
		peers := s.load(m.Name).Peers
		if len(peers) != len(u.Members) || !slices.EqualFunc(peers, first, same) {
			s.t.Fatalf("%s has the peers %v, and the first member %v", m.Name, peers, first)
		}
	}
	if again, err := u.Apply(); err != nil || again.Changes != nil {
		s.t.Fatalf("the repetition: %+v, %v", again, err)
	}
	return result
}

const appSettings = "users/app/" + ConnectionFile

func TestAddKeepsCommonEdits(t *testing.T) {
	s := newSaved(t, 0)
	s.edit("ab", "limits:\n  memory: 2GiB # measured\n", "  debug_sleep: false\n", "")
	s.edit("a", "failover.zone: east\n", "127.0.0.1:7680", "192.0.2.11:9000")
	s.edit("b", "wal: {retain: 2GiB}\n", "127.0.0.1:7680", "192.0.2.12:9000")
	s.write("a/archive.env", "secret")
	s.write("b/archive.env", "secret")
	added, err := AddNode("shop", s.Dir, Node{Name: "d", Host: "192.0.2.14"})
	noError(t, err)
	s.expect("d/repld.yml", "memory: 2GiB # measured", "192.0.2.14:9000")
	s.expect("d/archive.env", "secret")
	if !slices.Equal(added.Differing, []string{"failover.zone", "wal.retain"}) ||
		s.load("d").Failover.Zone != "" || strings.Contains(s.read("d/repld.yml"), "debug_sleep") {
		t.Errorf("%v differ:\n%s", added.Differing, s.read("d/repld.yml"))
	}
	_, err = AddNode("shop", s.Dir, Node{Name: "x", Host: "192.0.2.15", Witness: true})
	noError(t, err)
	if _, err := os.Stat(filepath.Join(s.Dir, "x/archive.env")); err == nil {
		t.Error("the witness got the credentials of the archive")
	}
}

// A client that uses the first Sentinel then does not lose it together with the active (R39).
func TestWitnessIsFirstSentinel(t *testing.T) {
	newSaved(t, 0).expect(appSettings, "REDIS_SENTINELS=192.0.2.13:26379,192.0.2.11:26379,192.0.2.12:26379\n")
}

func TestUpdateKeepsEdits(t *testing.T) {
	s := newSaved(t, 0)
	_, err := AddNode("shop", s.Dir, Node{Name: "d", Host: "192.0.2.14"})
	noError(t, err)
	s.edit("abw", "# slow network\nheartbeat.suspect: 3s\nsync.members: [a, b]\n",
		"mode: automatic", "mode: automatic, preferred: b, take_back: 5m")
	s.write(appSettings, s.read(appSettings)+"POOL=5\n")
	result := s.update("a=192.0.2.11 d=192.0.2.14:7600 w=192.0.2.13:7600:witness -b")
	s.expect("a/repld.yml", "# slow network\n", "peers: # the same", "[a, d]")
	s.expect("d/repld.yml", "suspect: 3s", "mode: automatic", "[a, d]")
	s.expect(RemovedDir+"/b/repld.yml", "node: b")
	s.expect(appSettings, "POOL=5\n", "REDIS_NODES=192.0.2.11:6379,192.0.2.14:6379\n",
		"REDIS_SENTINELS=192.0.2.13:26379,192.0.2.11:26379,192.0.2.14:26379\n")
	if all := fmt.Sprint(result.Warnings); len(result.Warnings) != 2 ||
		!strings.Contains(all, "failover.preferred") || !strings.Contains(all, "now includes d") {
		t.Errorf("warnings: %q", result.Warnings)
	}
	added, err := AddNode("shop", s.Dir, Node{Name: "e", Host: "192.0.2.15"})
	if err != nil || added.Differing != nil || slices.Contains(s.load("e").Join, "192.0.2.12:7600") {
		t.Errorf("%v differ, %v:\n%s", added.Differing, err, s.read("e/repld.yml"))
	}
}

func TestUpdateWarnsOfEmptiedSyncMembers(t *testing.T) {
	s := newSaved(t, 0)
	const staying = "a=192.0.2.11 b=192.0.2.12 w=192.0.2.13:witness"
	s.update(staying + " c=192.0.2.14 e=192.0.2.15")
	s.edit("abcew", "sync.members: [c, e]\n")
	if r := s.update(staying + " -c -e"); !strings.Contains(fmt.Sprint(r.Warnings), "sync.members") {
		t.Errorf("warnings: %q", r.Warnings)
	}
}

func TestUpdateReplacesEveryNode(t *testing.T) {
	s := newSaved(t, 0)
	s.update("d=db4.example.com e=[2001:db8::5]:7600 x=192.0.2.16:witness -a -b -w")
	s.expect(appSettings, "REDIS_NODES=db4.example.com:6379,[2001:db8::5]:6379\n")
	s.expect("x/repld.yml", "mode: automatic")
}

func TestUpdateShrinksAndGrowsAgain(t *testing.T) {
	s := newSaved(t, 0)
	s.edit("b", "# only on b\n")
	s.update("a=192.0.2.11 b=192.0.2.12 -w")
	if c := s.load("b"); c.Token.Store != config.StoreRaft || len(c.Warnings) != 1 {
		t.Errorf("two nodes use the store %s, with the warnings %q", c.Token.Store, c.Warnings)
	}
	last, err := s.request("a=192.0.2.11 -b -w").Apply()
	if err != nil || last.PeersWritten || len(s.load("a").Peers) != 2 {
		t.Errorf("the last member must keep its peers: %+v, %v", last, err)
	}
	s.update("a=192.0.2.11 c=192.0.2.14 -b -w")
	back := s.update("a=192.0.2.11 b=192.0.2.12 c=192.0.2.14")
	if !strings.Contains(fmt.Sprint(back.Warnings), "b had left") {
		t.Errorf("warnings: %q", back.Warnings)
	}
	s.expect("b/repld.yml", "# only on b")
	for _, node := range []string{"a", "b", "c"} {
		if c := s.load(node); c.Failover.Mode != "automatic" || c.Token.Store != config.StoreRaft {
			t.Error(s.read(node + "/repld.yml"))
		}
	}
}

func TestUpdateFollowsAddress(t *testing.T) {
	s := newSaved(t, 0)
	const nodes = "a=192.0.2.11 b=192.0.2.33 w=192.0.2.13"
	if result := s.update(nodes); len(result.Warnings) != 1 {
		t.Errorf("warnings: %q", result.Warnings)
	}
	s.expect("a/repld.yml", `addr: "192.0.2.33:7600", client: "192.0.2.12:6379"`)
	s.edit("b", "", "192.0.2.12", "192.0.2.33")
	s.update(nodes)
	s.expect("a/repld.yml", `client: "192.0.2.33:6379"`)
	s.expect(appSettings, "192.0.2.33:6379", "192.0.2.33:26379")
}

func TestUpdateFollowsShards(t *testing.T) {
	s := newSaved(t, 2)
	const nodes = "b=192.0.2.12 d=192.0.2.14 w=192.0.2.13 -a"
	result, err := s.request(nodes).Apply()
	if err == nil || !strings.Contains(err.Error(), "--members g1=") || result.Changes != nil {
		t.Fatalf("without the groups: %+v, %v", result, err)
	}
	s.update(nodes, "g1=b,d,w:witness", "g2=b,d,w:witness")
	for _, node := range []string{"b", "d", "w"} {
		s.expect(node+"/repld.yml", "nodes: [d, b]", "nodes: [b, d]", "preferred: d")
	}
	s.expect(appSettings, "=192.0.2.14:6379,192.0.2.14:6380,192.0.2.12:6379,192.0.2.12:6380\n")
	added, err := AddNode("shop", s.Dir, Node{Name: "e", Host: "192.0.2.15"})
	if err != nil || added.Differing != nil {
		t.Errorf("%v differ, %v", added.Differing, err)
	}
}

const dReplacesA = "b=192.0.2.12 d=192.0.2.14 w=192.0.2.13 -a"

func (s saved) add(node string) (differing []string) {
	s.t.Helper()
	n, err := ParseNode(node)
	noError(s.t, err)
	added, err := AddNode(s.Name, s.Dir, n)
	noError(s.t, err)
	return added.Differing
}

func (s saved) expectRefusal(nodes, want string) {
	s.t.Helper()
	result, err := s.request(nodes).Apply()
	if err == nil || !strings.Contains(err.Error(), want) || result.Changes != nil {
		s.t.Fatalf("%s: %+v, %v", nodes, result, err)
	}
}

func TestUpdateRetiresOnlyNamedNodes(t *testing.T) {
	s := newSaved(t, 0)
	s.add("e=192.0.2.15")
	s.expectRefusal("d=192.0.2.14", "omits a, b, w:")
	s.expectRefusal(strings.TrimSuffix(dReplacesA, "-a"), "omits a:")
	s.expectRefusal(dReplacesA+" -b", "both")
	s.update(dReplacesA)
	s.expect("e/repld.yml", "join:")
}

func TestUpdateSkipsCopyOfFolder(t *testing.T) {
	s := newSaved(t, 0)
	w := filepath.Join(s.Dir, "w")
	noError(t, os.CopyFS(filepath.Join(s.Dir, "old-w"), os.DirFS(w)))
	noError(t, os.Rename(w, w+"2"))
	s.expectRefusal(dReplacesA, "both node w")
	noError(t, os.Rename(w+"2", w))
	s.update(dReplacesA)
	s.expect("old-w/repld.yml", "name: a")
}

func TestUpdateKeepsTokenStoreWithoutWitness(t *testing.T) {
	s := newSaved(t, 0)
	s.edit("abw", "", "mode: automatic", "mode: manual")
	s.update("a=192.0.2.11 b=192.0.2.12 c=192.0.2.14 -w")
	s.expect("a/repld.yml", "store: raft")
	s.expect("c/repld.yml", "store: raft")
}

func TestUpdateWarnsThatWitnessChangesTokenStore(t *testing.T) {
	s := saved{cluster(t, "a=192.0.2.11", "b=192.0.2.12", "c=192.0.2.14"), t}
	noError(t, s.WriteFiles())
	s.edit("abc", "", "mode: automatic", "mode: manual")
	before := s.load("a").Token.Store
	result := s.update("a=192.0.2.11 b=192.0.2.12 w=192.0.2.13:witness -c")
	if after := s.load("a").Token.Store; after == before ||
		!strings.Contains(fmt.Sprint(result.Warnings), "now defaults to raft") {
		t.Errorf("the store was %s and is %s, with the warnings %q", before, after, result.Warnings)
	}
}

func TestUpdateKeepsEditedAddresses(t *testing.T) {
	s := newSaved(t, 0)
	const line = "export REDIS_NODES='192.0.2.11:6379,db-b:6379' # ours\r\n"
	s.write(appSettings, "\xfe\xff\x00"+strings.Join(strings.Split(line, ""), "\x00")) // UTF-16
	if result := s.update(dReplacesA); !strings.Contains(fmt.Sprint(result.Warnings), "db-b") {
		t.Errorf("warnings: %q", result.Warnings)
	}
	s.expect(appSettings, strings.Replace(line, ".11", ".14", 1))
}

func TestUpdateListsNodesOfSmallerGroup(t *testing.T) {
	s := newSaved(t, 0)
	s.edit("abw", "groups: [{name: default}, {name: orders}]\n")
	s.update("a=192.0.2.11 b=192.0.2.12 c=192.0.2.14 w=192.0.2.13",
		"default=a,b,c,w:witness", "orders=a,b,w:witness")
	s.expect("a/repld.yml", "{name: default}, {name: orders, nodes: [a, b]}")

	// c once joined that group with data, and has to start for the other one.
	s.edit("c", "", dataDir, s.Dir)
	noError(t, os.Mkdir(filepath.Join(s.Dir, "group-orders"), 0o700))
	s.write("group-orders/joined.yml", "role: data\n")
	s.load("c")
}

func TestUpdateListsOnlyCompleteConfigs(t *testing.T) {
	s := saved{cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness"), t}
	s.RedisServer = true
	noError(t, s.WriteFiles())
	result, err := s.request(dReplacesA).Apply()
	if err != nil || !slices.Equal(result.Configs, []string{filepath.Join(s.Dir, "w", ConfigFile)}) {
		t.Errorf("%q, %v", result.Configs, err)
	}
}

func TestAddOmitsNamesAndAddressesOfOthers(t *testing.T) {
	s := newSaved(t, 0)
	s.edit("w", "sync.members: [a, b]\nfailover.preferred: a\n", "127.0.0.1", "198.51.100.13")
	differing := s.add("x=192.0.2.15:witness")
	c := s.load("x")
	if !slices.Equal(differing, []string{"admin.http"}) || c.Admin.HTTP != "127.0.0.1:7680" ||
		c.Failover.Preferred != "" || len(c.Sync.Members) > 0 {
		t.Errorf("%v differ:\n%s", differing, s.read("x/repld.yml"))
	}
}

func TestAddCopiesSubfoldersAndLinkedFiles(t *testing.T) {
	s := newSaved(t, 0)
	s.write("common.env", "shared")
	noError(t, os.Mkdir(filepath.Join(s.Dir, "w/more"), 0o700))
	noError(t, os.Symlink("../../common.env", filepath.Join(s.Dir, "w/more/env")))
	noError(t, os.Symlink("../"+CADir, filepath.Join(s.Dir, "w/authority")))
	s.write("w/more/w.key", "private")
	if got := s.add("x=192.0.2.15:witness"); !slices.Equal(got, []string{"authority", "more/w.key"}) {
		t.Errorf("%v differ", got)
	}
	s.expect("x/more/env", "shared")
}

func TestOnlyMissingFolderAsksForDir(t *testing.T) {
	s := newSaved(t, 0)
	s.edit("b", "sync: {k: 1\n")
	u := s.request(dReplacesA)
	_, typo := u.Apply()
	u.Dir += "-absent"
	_, absent := u.Apply()
	text := fmt.Sprint(typo)
	if strings.Contains(text, "--dir") || !strings.Contains(text, "line") {
		t.Errorf("a typo: %v", typo)
	}
	if !strings.Contains(fmt.Sprint(absent), "set --dir") {
		t.Errorf("no folder: %v", absent)
	}
}
