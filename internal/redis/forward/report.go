package forward

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// Report is what a node tells an agent, on the first channel of its stream. Later releases may add
// fields, but must keep these.
type Report struct {
	Cluster string `json:"cluster"`
	Group   string `json:"group"`
	Node    string `json:"node"`
	Standing
	Committed wal.LSN `json:"committed"`
	// Members has the client addresses of the data nodes, by name.
	Members      map[string]string `json:"members"`
	RedisVersion string            `json:"redis_version"`
	Modules      layout.ModuleSet  `json:"modules"`
	// SubscribesFreely says that no subscription of the login would be refused.
	SubscribesFreely bool `json:"subscribes_freely"`
	// Tracks says that the node tracks keys for the caches of the agent's clients.
	Tracks bool `json:"tracks"`
	// Closed is why the group serves no clients any more, as after a reshard, or "".
	Closed string `json:"closed"`
}

// Standing is the part of a [Report] whose changes are reported at once.
type Standing struct {
	Epoch  wal.Epoch `json:"epoch"`  // the highest that the node knows
	Holder string    `json:"holder"` // the node that it takes for the active of Epoch, or ""
	Active bool      `json:"active"` // it is that active
}

const (
	maxReportBytes = 1 << 20
	// maxHold keeps the node from being silent for as long as the agent tolerates.
	maxHold = 4 * time.Second
)

// AskReport asks for a report, for which the node may wait for hold.
func AskReport(channel io.ReadWriter, hold time.Duration) (r Report, err error) {
	question := binary.BigEndian.AppendUint16(nil, uint16(hold.Milliseconds()))
	if _, err := channel.Write(question); err != nil {
		return r, err
	}
	d := decoder{r: channel}
	text := d.text(d.uint(4), maxReportBytes)
	if d.err != nil {
		return r, d.err
	}
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return r, fmt.Errorf("invalid report: %w", err)
	}
	return r, nil
}

// ServeReports answers each [AskReport] with the result of next, until the channel fails.
func ServeReports(channel io.ReadWriter, next func(hold time.Duration) Report) error {
	for d := (decoder{r: channel}); ; {
		hold := time.Duration(d.uint(2)) * time.Millisecond
		if d.err != nil {
			return d.err
		}
		text, err := json.Marshal(next(min(hold, maxHold)))
		if err != nil {
			return err
		}
		answer := append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...)
		if _, err := channel.Write(answer); err != nil {
			return err
		}
	}
}
