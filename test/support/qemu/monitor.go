package qemu

import (
	"cmp"
	"encoding/json"
	"net"
	"testing"
	"time"

	"repld/test/support/proc"
)

// monitor controls a process of QEMU through its machine protocol, QMP.
type monitor struct {
	t       testing.TB
	conn    net.Conn
	replies *json.Decoder
}

func dialMonitor(t testing.TB, process *proc.Process, socket string) *monitor {
	m := &monitor{t: t}
	Await(t, func() (err error) {
		m.conn, err = net.Dial("unix", socket)
		return cmp.Or(process.Check(), err)
	})
	t.Cleanup(func() { _ = m.conn.Close() })
	m.replies = json.NewDecoder(m.conn)
	m.execute("qmp_capabilities", map[string]string{})
	return m
}

func (m *monitor) execute(command string, arguments map[string]string) any {
	request := map[string]any{"execute": command, "arguments": arguments}
	err := cmp.Or(m.conn.SetDeadline(time.Now().Add(Patience)), json.NewEncoder(m.conn).Encode(request))
	var reply struct{ Return, Error any }
	for err == nil && reply.Return == nil && reply.Error == nil { // skips the greeting and events
		err = m.replies.Decode(&reply)
	}
	if err != nil || reply.Error != nil {
		m.t.Fatalf("%v: %v, %v", request, reply.Error, err)
	}
	return reply.Return
}

// ask returns the output of a command of the human monitor.
func (m *monitor) ask(line string) string {
	return m.execute("human-monitor-command", map[string]string{"command-line": line}).(string)
}

// do runs a command that prints nothing unless it fails.
func (m *monitor) do(line string) {
	if out := m.ask(line); out != "" {
		m.t.Fatalf("%s: %s", line, out)
	}
}
