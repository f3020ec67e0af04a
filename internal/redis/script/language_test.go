package script

import (
	"bytes"
	"context"
	_ "embed"
	"strconv"
	"strings"
	"testing"

	"repld/internal/redis/resp"
)

// evalArguments follow the script in the EVAL commands of these tests.
const evalArguments = "1 key 3 0100 12.5"

// eval returns the reply to EVAL.
func eval(ctx context.Context, e *Engine, host Host, text string) string {
	words, w := bytes.Fields([]byte(evalArguments)), resp.NewWriter(64<<20)
	if p, err := Compile([]byte(text)); err != nil {
		w.Error("ERR " + err.Error())
	} else {
		e.Run(ctx, p, words[1:2], words[2:], host, w)
	}
	return string(w.Bytes())
}

// repliesText has paragraphs of two lines: a script, and the quoted reply of Redis 7.0.
//
//go:embed testdata/replies.txt
var repliesText string

type recordedReply struct{ script, reply string }

func recordedReplies(t testing.TB) (all []recordedReply) {
	for paragraph := range strings.SplitSeq(strings.TrimSpace(repliesText), "\n\n") {
		text, quoted, _ := strings.Cut(paragraph, "\n")
		want, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("%s: %v", paragraph, err)
		}
		all = append(all, recordedReply{text, want})
	}
	return all
}

// recordedVersion is the version of the Redis with which replies are compared.
const recordedVersion = "7.0.15"

func TestRecordedReplies(t *testing.T) {
	e := NewEngineFor(recordedVersion)
	for _, r := range recordedReplies(t) {
		if got := eval(t.Context(), e, &echoHost{}, r.script); got != r.reply {
			t.Errorf("%s\n got %q\nwant %q", r.script, got, r.reply)
		}
	}
}

// TestBeyondRedis70 covers scripts that later servers or earlier releases accept.
func TestBeyondRedis70(t *testing.T) {
	e := NewEngine()
	for _, c := range []struct{ text, want string }{
		{"return server.call('ping')", "+PONG"},
		{`cjson.decode_array_with_array_mt(true) return {ok=cjson.encode(cjson.decode('[[],{},[1]]'))}`, "+[[],{},[1]]"},
		{`return {ok=cjson.encode(cjson.decode('[[]]'))}`, "+[{}]"},
		{`cjson.decode_array_with_array_mt(true) getmetatable(cjson.decode('[]')).x = 1`, "-ERR user_script:1: Attempt to modify"},
		{`return {ok=cjson.encode(setmetatable({1, a=2}, {__is_cjson_array=true}))}`, "+[1]"},
		{"local start = os.clock() return start >= 0 and os.clock() >= start", ":1"},
		{"os.clock = nil", "-ERR user_script:1: Attempt to modify a readonly table"},
		{"error({})", "-ERR unknown error script: "},
		{"if 1 == 1then return load\n('return 7')() end;;", ":7"},
		{"local n = 0 ::again:: n = n + 1 if n < 3 then goto again end return n", ":3"},
		{"for i = 1, 3 do if i < 3 then goto next end local j = i do return j end ::next:: end", ":3"},
		{"for i = 1, 3 do goto out end do return 1 end ::out:: return 2", ":2"},
		{"for i = 1, 3 do goto out end local x ::out:: return x", "-ERR Error compiling script"},
		{"goto nowhere", "-ERR Error compiling script"},
	} {
		if got := eval(t.Context(), e, &pingHost{}, c.text); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s\n got %q\nwant %q", c.text, got, c.want)
		}
	}
}

// The iterator has state that no Lua variable shows, so the library must be loaded for each call.
func TestLibraryWithIterator(t *testing.T) {
	e := NewEngine()
	b := mustLoad(t, e, source("#!lua name=lib", "server.register_function('f', ('ab'):gmatch('.'))"))
	for range 2 {
		w := resp.NewWriter(1 << 20)
		e.Call(t.Context(), b, "f", nil, nil, &pingHost{}, w)
		if got := reply(w); got != "$1 a " {
			t.Error(got)
		}
	}
}
