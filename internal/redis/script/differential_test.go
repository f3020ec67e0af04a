//go:build integration

package script

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/test/support/difftest"
	"repld/test/support/respclient"
	"repld/test/support/testenv"
)

// TestGeneratedProgramsEqualRedis compares the replies to random programs byte for byte.
// REPLD_LUA_PROGRAMS sets the number of programs, and REPLD_LUA_SEED the seed of the first.
func TestGeneratedProgramsEqualRedis(t *testing.T) {
	const maxReports = 10
	count := must(strconv.ParseUint(cmp.Or(os.Getenv("REPLD_LUA_PROGRAMS"), "2000"), 10, 64))(t)
	first := must(strconv.ParseUint(cmp.Or(os.Getenv("REPLD_LUA_SEED"), "1"), 10, 64))(t)
	g, c := readGrammar(), newComparison(t)
	failed, different := 0, 0
	for seed := first; seed < first+count; seed++ {
		program := g.program(seed)
		got, want := c.replies(program)
		if want[0] == '-' {
			failed++
		}
		if got == want {
			continue
		}
		if different++; different <= maxReports {
			program = c.shrink(program)
			got, want = c.replies(program)
			replay := testenv.Replay(t.Name(), fmt.Sprint("REPLD_LUA_SEED=", seed), "REPLD_LUA_PROGRAMS=1")
			t.Errorf("after testdata/prelude.lua:\n%s\nrepld: %q\nredis: %q\nreplay: %s",
				strings.Join(program, "\n"), got, want, replay)
		}
	}
	t.Logf("%d programs, %d differ, %.1f%% end in an error",
		count, different, 100*float64(failed)/float64(count))
}

func TestRecordedRepliesEqualRedis(t *testing.T) {
	c := newComparison(t)
	for _, r := range recordedReplies(t) {
		if got := c.evalInRedis(r.script); got != r.reply {
			t.Errorf("%s\nredis:    %q\nrecorded: %q", r.script, got, r.reply)
		}
	}
}

// comparison runs programs in an Engine and in a redis-server.
type comparison struct {
	t      *testing.T
	engine *Engine
	redis  *respclient.Conn
}

func newComparison(t *testing.T) *comparison {
	t.Setenv("LC_ALL", "C") // Redis orders strings by its locale
	conn := must(difftest.Start(t, testenv.Program(t, "redis-server"))())(t)
	t.Cleanup(func() { _ = conn.Close() })
	return &comparison{t, NewEngineFor(recordedVersion), respclient.New(conn, time.Minute)}
}

// shrink removes the statements that the difference does not depend on.
func (c *comparison) shrink(program []string) []string {
	for i := len(program) - 1; i >= 0; i-- {
		shorter := slices.Concat(program[:i], program[i+1:])
		if got, want := c.replies(shorter); got != want {
			program = shorter
		}
	}
	return program
}

func (c *comparison) replies(program []string) (got, want string) {
	text := prelude + strings.Join(program, "\n")
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	return eval(ctx, c.engine, &echoHost{}, text), c.evalInRedis(text)
}

func (c *comparison) evalInRedis(text string) string {
	args := append([]string{"EVAL", text}, strings.Fields(evalArguments)...)
	if err := c.redis.Send(respclient.Encode(args...)); err != nil {
		c.t.Fatal(err)
	}
	return string(must(c.redis.Receive())(c.t).Raw)
}
