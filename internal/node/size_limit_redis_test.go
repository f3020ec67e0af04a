//go:build integration

package node

import (
	"bufio"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"repld/internal/group/eviction"
	"repld/test/support/difftest"
	"repld/test/support/respclient"
)

func (c inlineClient) doArgs(args ...string) string {
	c.t.Helper()
	c.send(respclient.Encode(args...))
	return c.reply()
}

// At the size limit, a write is admitted if a real Redis admits it under maxmemory, or if it adds
// no data. TestCommandTableEqualsRedis compares the flag denyoom of every command.
func TestSizeLimitAdmitsLikeRedis(t *testing.T) {
	realClocks(t)
	conn, err := difftest.Redis(t)()
	requireNoError(t, err)
	defer conn.Close()
	a := startThreeNodes(t, nil).nodes["a"]
	ours, redis := a.inlineClient(), inlineClient{rawClient{conn, t}, bufio.NewReader(conn)}

	// Random writes of all kinds: first to create keys, then again at the limit.
	var writes [][]string
	for r := rand.New(rand.NewPCG(1, 2)); len(writes) < 600; {
		for _, args := range difftest.Commands(r) {
			flags := strings.Fields(redis.doArgs("COMMAND", "INFO", args[0]))
			if slices.Contains(flags, "+write") && !slices.Contains(flags, "+blocking") && !slices.Contains(flags, "+@dangerous") {
				writes = append(writes, args)
				ours.doArgs(args...)
			}
		}
	}
	const library = `"#!lua name=l\nlocal function f(k) return redis.call('APPEND', 'text', 'x') end ` +
		`redis.register_function('plain', f) redis.register_function{function_name='allowed', callback=f, flags={'allow-oom'}}"`
	for _, c := range []inlineClient{ours, redis} {
		c.require("l", "FUNCTION LOAD %s", library)
		c.require("+OK", "MSET text x name x other x")
		c.require(":2", "SADD members one two")
	}
	redis.require("+OK", "CONFIG SET maxmemory 1")
	a.group.ReloadSizeLimit(eviction.Limit{Bytes: 1})
	ours.retry("size_limit_bytes:1\r", "INFO repld")
	ours.retry("size_counting:0", "INFO repld")
	size := func() int64 { s, _ := a.group.Seq.SizeStatus(); return s.Bytes }
	refused := func(reply string) bool { return strings.Contains(reply, "OOM command not allowed") }

	refusals := 0
	for _, args := range writes {
		before := size()
		got, want := ours.doArgs(args...), redis.doArgs(args...)
		if refused(got) {
			refusals++
		}
		if refused(got) && !refused(want) || !refused(got) && refused(want) && size() > before {
			t.Errorf("%.100q: got %.100q, Redis answers %.100q", args, got, want)
		}
	}
	if refusals == 0 {
		t.Error("no random write was refused")
	}

	// Each of these adds data.
	const grow = "return redis.call('APPEND', 'text', 'x')"
	for _, line := range []string{
		"APPEND text x",
		"RENAME name a-longer-name",
		"SMOVE members a-new-set one",
		`EVAL "` + grow + `" 0`,
		`EVAL "redis.call('GET', 'text') ` + grow + `" 0`,
		`EVAL "redis.call('DEL', 'missing') ` + grow + `" 0`,
		`EVAL "#!lua\nredis.call('DEL', 'missing') ` + grow + `" 0`,
		`EVAL "#!lua flags=allow-oom\n` + grow + `" 0`,
		"FCALL plain 0",
		"FCALL allowed 0",
	} {
		if got, want := ours.do("%s", line), redis.do("%s", line); got != want && !(refused(got) && refused(want)) {
			t.Errorf("%s: got %q, Redis answers %q", line, got, want)
		}
	}
}
