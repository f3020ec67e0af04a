package server

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/redis/forward"
	"repld/test/support/bubble"
)

// A transcript has these lines. Each is played against a node, and against an agent unless the name
// of its file begins with "node-".
//
//	open N        the agent opens channel N
//	N> fields     the agent sends this on channel N, and N< the node
//	lose N        the node's next bytes on channel N are lost, and the channel ends
//	client> a;b   the agent's client sends these commands, and client< gets this reply
//
// A field is a quoted string, a number such as u32:1, name=N for any N bytes, or $name for the same
// bytes again. The player frames them itself, so that a change of package forward cannot hide.
type transcriptPlayer struct {
	t       *testing.T
	conn    net.Conn
	unread  map[uint64][]byte // by channel
	opened  map[uint64]bool
	named   map[string][]byte
	asAgent bool
	client  *peer // of the agent, unless asAgent
}

var transcriptField = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)

func newTranscriptPlayer(t *testing.T, conn net.Conn) *transcriptPlayer {
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return &transcriptPlayer{t: t, conn: conn, unread: map[uint64][]byte{}, opened: map[uint64]bool{}, named: map[string][]byte{}}
}

func (p *transcriptPlayer) sendFrame(channel uint64, kind byte, data []byte) {
	if _, err := p.conn.Write(appendFrame(nil, channel, kind, data)); err != nil {
		p.t.Fatal(err)
	}
}

func (p *transcriptPlayer) readFrame() {
	head := make([]byte, 12)
	_, err := io.ReadFull(p.conn, head)
	data := make([]byte, binary.BigEndian.Uint32(head[8:])&(1<<24-1))
	if err == nil {
		_, err = io.ReadFull(p.conn, data)
	}
	if err != nil {
		p.t.Fatalf("%v, with %v unread", err, p.unread)
	}
	switch channel := binary.BigEndian.Uint64(head); head[8] {
	case 1:
		p.opened[channel] = true
	case 2:
		p.unread[channel] = append(p.unread[channel], data...)
	}
}

func (p *transcriptPlayer) read(channel uint64, n int) (b []byte) {
	for len(p.unread[channel]) < n {
		p.readFrame()
	}
	b, p.unread[channel] = p.unread[channel][:n], p.unread[channel][n:]
	return b
}

// bytesOf returns the bytes of a field, and its name if they are arbitrary.
func (p *transcriptPlayer) bytesOf(field string) (b []byte, name string) {
	if text, err := strconv.Unquote(field); err == nil {
		return []byte(text), ""
	}
	if name, size, found := strings.Cut(field, "="); found {
		n, _ := strconv.Atoi(size)
		return append(make([]byte, n-1), byte(1+len(p.named))), name
	}
	if name, found := strings.CutPrefix(field, "$"); found {
		return p.named[name], ""
	}
	bits, value, _ := strings.Cut(field[1:], ":")
	size, _ := strconv.Atoi(bits)
	n, _ := strconv.ParseUint(value, 10, 64)
	return binary.BigEndian.AppendUint64(nil, n)[8-size/8:], ""
}

func (p *transcriptPlayer) playData(channel uint64, sends bool, line string) {
	var message []byte
	for _, field := range transcriptField.FindAllString(line, -1) {
		b, name := p.bytesOf(field)
		if !sends {
			got := p.read(channel, len(b))
			if name == "" && !bytes.Equal(got, b) {
				p.t.Fatalf("channel %d: got %q instead of %s in %s", channel, got, field, line)
			}
			b = got
		}
		p.named[name] = b
		message = append(message, b...)
	}
	if sends {
		p.sendFrame(channel, 2, message)
	}
}

func (p *transcriptPlayer) play(transcript string) {
	lines := strings.Split(strings.TrimSpace(transcript), "\n")
	// An agent opens its first link only for the first command.
	for i, line := range lines {
		if commands, found := strings.CutPrefix(line, "client> "); found && !p.asAgent {
			lines[i] = "#"
			p.playLine("client> " + commands)
			break
		}
	}
	for _, line := range lines {
		p.playLine(line)
	}
}

func (p *transcriptPlayer) playLine(line string) {
	verb, rest, _ := strings.Cut(line, " ")
	channel, _ := strconv.ParseUint(rest, 10, 64)
	switch {
	case verb == "#", strings.HasPrefix(verb, "client") && p.asAgent:
	case verb == "client>":
		p.client.send(strings.ReplaceAll(rest, ";", "\r\n") + "\r\n")
	case verb == "client<":
		expect(p.t, []string{p.client.reply()}, rest)
	case verb == "open" && p.asAgent:
		p.sendFrame(channel, 1, nil)
	case verb == "open":
		for !p.opened[channel] {
			p.readFrame()
		}
	case verb == "lose":
		if p.asAgent {
			p.read(channel, 1)
		}
		p.sendFrame(channel, 6, nil)
	default:
		channel, _ = strconv.ParseUint(verb[:len(verb)-1], 10, 64)
		p.playData(channel, strings.HasSuffix(verb, ">") == p.asAgent, rest)
	}
}

// goldenReport is a report of version 1. A later one may have more fields.
const goldenReport = `{"cluster":"c","group":"default","node":"a","epoch":7,"holder":"a","active":true,"committed":0,` +
	`"members":{"b":"b:6379"},"redis_version":"7.0.15","modules":"","subscribes_freely":true,"closed":""}`

func checkGoldenReport(t *testing.T, text []byte) {
	var got, want map[string]json.RawMessage
	if json.Unmarshal(text, &got) != nil || json.Unmarshal([]byte(goldenReport), &want) != nil {
		t.Fatalf("invalid report %s", text)
	}
	for field, value := range want {
		if !bytes.Equal(got[field], value) {
			t.Errorf("the report has %s: %s, want %s", field, got[field], value)
		}
	}
}

func TestAgentProtocolVersions(t *testing.T) {
	files, _ := filepath.Glob("testdata/agent-v?/*.txt")
	if len(files) < 5 {
		t.Fatalf("only %d transcripts", len(files))
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name, version := filepath.Base(file), strings.TrimPrefix(filepath.Dir(file), "testdata/agent-v")
		bubble.Run(t, "node/"+name, func(t *testing.T) {
			members := func() map[string]string { return map[string]string{"b": "b:6379"} }
			c := newAgentNode(t, Options{RedisVersion: "7.0.15", Members: members}).client("app")
			expect(t, c.pipeline("REPLD.LINKS "+version+" test"), ":"+version)
			p := newTranscriptPlayer(t, c.conn)
			p.asAgent = true
			p.play("open 1\n1> u16:2000\n1< length=4")
			checkGoldenReport(t, p.read(1, int(binary.BigEndian.Uint32(p.named["length"]))))
			p.play(string(text))
		})
		if !strings.HasPrefix(name, "node-") {
			bubble.Run(t, "agent/"+name, func(t *testing.T) { playToAgent(t, string(text)) })
		}
	}
}

func playToAgent(t *testing.T, transcript string) {
	near, far := simulatedPipe(0)
	t.Cleanup(near.Break)
	s := &testStream{mux: forward.NewMux(near, forward.MuxOptions{})}
	p := newTranscriptPlayer(t, far)
	reports, _ := s.mux.Open() // a new Mux is open
	p.sendFrame(1, 2, append(binary.BigEndian.AppendUint32(nil, uint32(len(goldenReport))), goldenReport...))
	var err error
	if s.report, err = forward.AskReport(reports, 2*time.Second); err != nil {
		t.Fatal(err)
	}
	p.play("open 1\n1> u16:2000")
	understood, _ := json.Marshal(s.report)
	checkGoldenReport(t, understood)
	_, connect := newTestAgent(t, s)
	p.client = connect()
	p.play(transcript)
}

// A node answers a later agent with the version that it speaks itself.
func TestLaterAgentGetsThisVersion(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := newAgentNode(t, Options{})
		expect(t, n.client("app").pipeline("REPLD.LINKS 99 9.0.0 more arguments"), ":"+strconv.Itoa(forward.AgentProtocol))
		expect(t, n.client("app").pipeline("REPLD.LINKS 0 9.0.0"), "-ERR syntax error")
	})
}
