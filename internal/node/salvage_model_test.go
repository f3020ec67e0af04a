package node

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/test/support/bubble"
	"repld/test/support/seed"
	"repld/test/support/testenv"
	"repld/wal"
)

// valueModel writes random commands for families of three keys, such as 7a, 7b and 7c. Each value
// has a unique tag, which follows it through edits and through renames within its family.
type valueModel struct {
	rng   *rand.Rand
	keys  []string
	soon  int64 // an expiry time between the rollback and the salvage
	count int
	trace map[string][]string // the commands of each family

	carried uint64 // records; rarely 0, if the log has ended a frame early
}

var valueTag = regexp.MustCompile(`<\d+>`)

func familyOf(key string) string { return key[:len(key)-1] }

// create overwrites a key with a small or large string or hash.
func (m *valueModel) create(key string) string {
	m.count++
	return fmt.Sprintf([]string{
		"SET %s <%d>", "SET %s <%d>LONG",
		"DEL %s;HSET %[1]s tag <%d>", "DEL %s;HSET %[1]s tag <%d> filler WIDE",
	}[m.rng.IntN(4)], key, m.count)
}

func (m *valueModel) renew(key string) string {
	m.count++
	return fmt.Sprintf("EXPIREAT %s %d", key, m.soon+3600+int64(m.count))
}

// change returns random commands for a key, and the target if they rename it.
func (m *valueModel) change(key string) (commands, target string) {
	m.count++
	target = familyOf(key) + string("abc"[m.rng.IntN(3)])
	switch m.rng.IntN(10) {
	case 0, 1, 2:
		return m.renew(key), ""
	case 3:
		return "PERSIST " + key, ""
	case 4: // one of them has the right type
		return fmt.Sprintf("APPEND %s +%d;HSET %[1]s f%[2]d 1", key, m.count), ""
	case 5:
		return "DEL " + key, ""
	case 6:
		return m.create(key), ""
	case 7:
		return fmt.Sprintf("MULTI;PERSIST %s;RENAME %[1]s %s;EXEC", key, target), target
	}
	return fmt.Sprintf("RENAME %s %s", key, target), target
}

func (m *valueModel) note(phase, key, commands string) []string {
	m.trace[familyOf(key)] = append(m.trace[familyOf(key)], phase+": "+commands)
	return strings.Split(commands, ";")
}

// changeKeys makes n changes. It returns the keys and families that they name, and the keys that
// renames name.
func (m *valueModel) changeKeys(c inlineClient, phase string, n int) (named, renamed map[string]bool) {
	named, renamed = map[string]bool{}, map[string]bool{}
	var all []string
	for range n {
		key := m.keys[m.rng.IntN(len(m.keys))]
		commands, target := m.change(key)
		all = append(all, m.note(phase, key, commands)...)
		named[key], named[familyOf(key)] = true, true
		if target != "" {
			named[target], renamed[key], renamed[target] = true, true, true
		}
	}
	sendTogether(c, all)
	return named, renamed
}

var valueFiller = strings.NewReplacer("LONG", strings.Repeat("x", 17_000), "WIDE", strings.Repeat("x", 1100))

// sendTogether pipelines commands and ignores their replies, since random ones may fail.
func sendTogether(c inlineClient, commands []string) {
	c.send(valueFiller.Replace(strings.Join(commands, "\r\n")) + "\r\n")
	for range commands {
		c.reply()
	}
}

// read describes the keys that do not expire soon, and returns the key of each tag.
func (m *valueModel) read(c inlineClient) (values, holders map[string]string) {
	values, holders = map[string]string{}, map[string]string{}
	for _, key := range m.keys {
		expiry := c.do("EXPIRETIME %s", key)
		if expiry == ":-2" || expiry == fmt.Sprint(":", m.soon) {
			continue
		}
		value := c.do("GET %s", key)
		if strings.HasPrefix(value, "-WRONGTYPE") {
			value = c.do("HGETALL %s", key)
		}
		values[key] = fmt.Sprint(strings.ReplaceAll(value, "x", ""), " ", len(value), expiry)
		if tag := valueTag.FindString(value); tag != "" {
			holders[tag] = key
		}
	}
	return values, holders
}

// R9: no sequence of salvages loses a value that both histories keep, and a key that clients have
// left alone gets its undone value, even if it has expired since the rollback.
func TestSalvageKeepsValues(t *testing.T) {
	testenv.Long(t)
	first := seed.Seed(t)
	var carried uint64
	for round := range uint64(4) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			m := valueModel{rng: rand.New(rand.NewPCG(first, round)), trace: map[string][]string{}}
			bubble.Test(t, m.run)
			carried += m.carried
		})
	}
	if carried == 0 && !t.Failed() {
		t.Error("no round has carried a record")
	}
}

// prepare writes what both histories share. Its last record is in the frame of "SET moment".
func (m *valueModel) prepare(n *testNode) {
	const families = 60
	const maxCarried = 12 // long strings that fit into a frame
	var before, carried []string
	for i := range 3 * families {
		key := fmt.Sprintf("%d%c", i/3, 'a'+i%3)
		m.keys = append(m.keys, key)
		steps := []string{m.create(key), m.renew(key), m.renew(key)}
		for _, step := range steps[:[]int{0, 1, 2, 2, 2, 3}[m.rng.IntN(6)]] {
			before = append(before, m.note("before", key, step)...)
		}
		switch {
		case m.rng.IntN(2) == 0:
		case strings.HasSuffix(steps[0], "LONG") && len(carried) < maxCarried:
			m.note("carried", key, key+" expires soon") // a second TTL moves it into rows
			carried = append(carried, key)
		default:
			before = append(before, m.note("before", key, fmt.Sprint("EXPIREAT ", key, " ", m.soon))...)
		}
	}
	sendTogether(n.inlineClient(), before)
	expire := func(x *kv.Txn) error {
		for _, key := range carried {
			if _, err := x.SetExpire([]byte(key), m.soon*1000); err != nil {
				return err
			}
		}
		return nil
	}
	mark := func(x *kv.Txn) error { return x.Set([]byte("moment"), nil, 0) }
	done := make(chan error, 1)
	n.group.Seq.Submit(n.t.Context(), func(seq backend.Sequence) error {
		return errors.Join(seq.Record(time.Now(), expire), seq.Record(time.Now(), mark))
	}, func(_ wal.LSN, err error) { done <- err })
	requireNoError(n.t, <-done)
}

func (m *valueModel) run(t *testing.T) {
	nodes := startThreeNodes(t, laggedC)
	nodes.waitSettled("a")
	m.soon = time.Now().Unix() + 8
	client := nodes.nodes["a"].inlineClient()
	m.prepare(nodes.nodes["a"])
	_, linked := m.changeKeys(client, "undone", len(m.keys))
	undone, undoneHolders := m.read(client)
	nodes.waitSettled("a")

	n := nodes.nodes["c"]
	promotion, err := n.promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
	requireNoError(t, err)
	m.carried = promotion.Moment.Carried
	nodes.waitSettled("c")
	client = n.inlineClient()
	touched, renamedLater := m.changeKeys(client, "later", len(m.keys)/3)
	time.Sleep(time.Until(time.Unix(m.soon+3, 0))) // keys expire, and their rows are swept
	values, holders := m.read(client)
	saved, err := admin.DivergedSuffixes.Run(t.Context(), n.api(), admin.None{})
	requireNoError(t, err)

	salvage := func(how admin.Resolution, keys []string) {
		result := n.salvage(t, admin.SalvageRequest{
			Name: saved[0].Name, Resolve: how, Keys: keys[0], MoreKeys: keys[1:], Apply: true, Limit: 1000,
		})
		for _, item := range result.Items {
			m.note("salvage "+string(how), item.Key, fmt.Sprint(item.Key, " ", item.Verdict, " ", item.Reason))
		}
		time.Sleep(time.Second) // the sweep
		previous := holders
		values, holders = m.read(client)
		for tag, key := range previous {
			// The records cannot know of a value that a client has since renamed to the key.
			givenUp := how == admin.ResolveReplace && renamedLater[key] && slices.Contains(keys, key)
			if undoneHolders[tag] != "" && holders[tag] == "" && !givenUp {
				t.Errorf("%s of %s is lost:\n%s", tag, key, m.traceOf(key))
			}
		}
	}
	resolutions := []admin.Resolution{"", admin.ResolveAdd, admin.ResolveMerge, admin.ResolveReplace}
	for _, i := range m.rng.Perm(len(resolutions)) {
		some := slices.DeleteFunc(slices.Clone(m.keys), func(string) bool { return m.rng.IntN(2) == 0 })
		salvage(resolutions[i], some)
	}
	for _, how := range resolutions {
		salvage(how, m.keys)
		for _, key := range m.keys {
			leftAlone := !touched[familyOf(key)] || (!touched[key] && !linked[key])
			if leftAlone && values[key] != undone[key] {
				t.Fatalf("%s holds %q, want %q:\n%s", key, values[key], undone[key], m.traceOf(key))
			}
		}
	}
}

func (m *valueModel) traceOf(key string) string { return strings.Join(m.trace[familyOf(key)], "\n") }
