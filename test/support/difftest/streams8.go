package difftest

import (
	"slices"
	"strconv"
	"testing"
)

// RunStreams8 is like Run for the stream commands of Redis 8.8, which redis must be.
func RunStreams8(t testing.TB, subject, redis Dial, o Options) {
	t.Helper()
	runRounds(t, o, generator.stream8Step, func(protos [connections]int, steps []step) (*difference, error) {
		return compare(subject, redis, protos, steps, nil)
	})
}

// stream8Step returns a command on one stream with few IDs, followed by reads of its state.
func (g generator) stream8Step() step {
	id := func() string { return "1-" + strconv.Itoa(g.IntN(30)) }
	group, consumer, policy := pick(g, "g", "h"), pick(g, "ann", "bob"), pick(g, "keepref", "delref", "acked", "acked")
	add := []string{"xadd", "s", "1-*", "f", "v"}
	read := []string{"xreadgroup", "group", group, consumer, "count", "2", "streams", "s", pick(g, ">", ">", "0")}
	command := pick(g, add, add, read, read,
		[]string{"xgroup", pick(g, "create", "create", "setid"), "s", group, pick(g, "0", "$", id())},
		[]string{"xgroup", "delconsumer", "s", group, consumer},
		[]string{"xack", "s", group, id(), id(), id()},
		[]string{"xdelex", "s", policy, "ids", "1", id()},
		[]string{"xackdel", "s", group, policy, "ids", "2", id(), id()},
		slices.Concat([]string{"xtrim", "s", policy}, pick(g, []string{"maxlen", "5"}, []string{"minid", id()})),
		slices.Concat([]string{"xnack", "s", group, pick(g, "silent", "fail", "fatal"), "ids", "2", id(), id()}, g.options([]string{"force"})),
		[]string{"xclaim", "s", group, consumer, pick(g, "0", "1000000"), id(), id()},
		[]string{"xautoclaim", "s", group, consumer, pick(g, "0", "1000000"), id(), "count", "1"},
	)
	return step{commands: [][]string{command, {"xrange", "s", "-", "+"}, {"xinfo", "groups", "s"}, {"xpending", "s", group, "-", "+", "99"}}}
}
