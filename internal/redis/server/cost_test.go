package server

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/commands"
	"repld/test/support/commandtest"
)

// costFixture returns a function that measures a command line on a state with n keys, collections
// of n elements, and a string of 900 n bytes.
func costFixture(t *testing.T, n int) func(line string) kv.Cost {
	h := commandtest.NewWithTable(t, allCommands())
	do := func(line string) {
		if reply := h.Do(strings.Fields(line)...); reply[0] == '-' {
			t.Fatalf("%.40s: %s", line, reply)
		}
	}
	fill := func(command, element string) {
		words := []string{command}
		for i := range n {
			words = append(words, strings.ReplaceAll(element, "#", strconv.Itoa(i)))
		}
		do(strings.Join(words, " "))
	}
	fill("MSET", "k# v")
	fill("HSET hash", "# #")
	fill(fmt.Sprint("HSETEX expired PX 1 FIELDS ", n), "# #")
	fill("RPUSH list", "#")
	fill("RPUSH gaps", "#")
	fill("SADD set", "#")
	fill("ZADD zset", "# #")
	fill("ZADD lex", "0 #")
	for i := range n {
		do(fmt.Sprint("XADD stream ", i+1, " f v"))
	}
	for _, line := range []string{"SET str " + strings.Repeat("s", 900*n) + " EX 99", "SET num 1", "PFADD hll a",
		"SADD few 1 2 3", "LREM gaps 1 50", "HPEXPIRE hash 1 FIELDS 1 7", "HSET expired f v", "COPY zset copy",
		"GEOADD zset 10 10 place", "XGROUP CREATE stream g 0", fmt.Sprint("XREADGROUP GROUP g c COUNT ", n/2, " STREAMS stream >"),
		"DUMP num"} {
		do(line)
	}
	_, dump, _ := strings.Cut(strings.TrimSuffix(string(h.Reply()), "\r\n"), "\r\n")
	h.Advance(time.Second)
	expand := strings.NewReplacer("@9", strconv.Itoa(n/2+9), "@", strconv.Itoa(n/2), "$dump", dump)
	return func(line string) kv.Cost {
		args := strings.Fields(line)
		for i := range args {
			args[i] = expand.Replace(args[i])
		}
		return h.Measure(args...)
	}
}

// R22: every command that uses keys touches rows and bytes in the order that Redis documents, or
// the manual gives its cost.
func TestCommandCosts(t *testing.T) {
	const size, factor = 600, 12
	small, large := costFixture(t, size), costFixture(t, size*factor)
	read := func(path string) string {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	_, documented, _ := strings.Cut(read(compatibilityDoc), "\n## Cost of commands\n")
	documented, _, _ = strings.Cut(documented, "\n#")

	class, measured := "", map[string]bool{"object|freq": true} // it always fails
	for lines := range strings.Lines(read("testdata/costs.txt")) {
		lines, _, _ = strings.Cut(lines, "#")
		for line := range strings.SplitSeq(lines, ";") {
			line = strings.TrimSpace(line)
			words := strings.Fields(strings.ToLower(line))
			if len(words) == 0 {
				continue
			}
			if words[0][0] == '[' {
				class = words[0]
				continue
			}
			measured[words[0]], measured[strings.Join(words[:min(2, len(words))], "|")] = true, true
			a, b := small(line), large(line)
			// The margins cover a random pick, and the position within a range or chunk.
			within := func(times int) bool { return b.Rows <= times*a.Rows+600 && b.Bytes <= times*a.Bytes+32<<10 }
			if within(2) != (class == "[constant]") || !within(2*factor) {
				t.Errorf("%s is not %s: it touches %+v, and %+v at %d times the size", line, class, a, b, factor)
			}
			if class == "[exception]" && !strings.Contains(documented, "`"+strings.ToUpper(words[0])+"`") {
				t.Errorf("%s does not give the cost of %s", compatibilityDoc, line)
			}
		}
	}
	allCommands().Each(func(c *commands.Command) {
		// Scripts and REPLD.ONCE cost what their commands cost. A module reads its whole value.
		if c.Module != nil {
			return
		}
		if c.Has(commands.Read|commands.Write) && c.Group != "scripting" && c.Group != "repld" && c.Name != "help" && !measured[c.Full] {
			t.Errorf("testdata/costs.txt has no line for %s", c.Full)
		}
	})
}
