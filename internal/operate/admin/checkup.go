package admin

import (
	"context"
	"net/http"
	"time"
)

// PathCheckup is where nodes tell what a person has to know before the cluster is relied on.
const PathCheckup = "/v1/checkup" // GET → []Checkup, of all nodes (?local=1: only this one)

// CheckupTimeout bounds how long a node looks at itself and its ways to the others.
const CheckupTimeout = 5 * time.Second

// Checkup is what a node found out about itself, its host, and the ways to the other nodes.
type Checkup struct {
	Node  string `json:"node"`
	Error string `json:"error,omitempty"` // it could not be asked

	// Settings are those that have to agree between nodes. Of a secret there is a short fingerprint, which tells two of them apart and nothing else.
	Settings map[string]string `json:"settings,omitempty"`
	Findings []Finding         `json:"findings,omitempty"` // on this node alone

	FileSystem string  `json:"file_system,omitempty"`    // that data is on
	SyncMillis float64 `json:"sync_ms,omitempty"`        // what a sync of the log took, on average since the start
	Syncs      uint64  `json:"syncs,omitempty"`          // of how many
	Files      uint64  `json:"open_files_max,omitempty"` // that the process may have open

	Ways []Way `json:"ways,omitempty"`
}

// Way is the one from this node to another.
type Way struct {
	To         string    `json:"to"`
	Connected  bool      `json:"connected"`
	RTTMillis  float64   `json:"rtt_ms,omitempty"`
	Sent       uint32    `json:"sent,omitempty"`            // segments of the present connection
	Resent     uint32    `json:"resent,omitempty"`          // of these, sent again
	ClockAhead float64   `json:"clock_ahead_seconds"`       // of the other node's clock
	Blocked    []Blocked `json:"blocked,omitempty"`         // addresses that this node cannot connect to
	Clocked    bool      `json:"clock_known,omitempty"`     // ClockAhead was measured
	Session    string    `json:"session_trouble,omitempty"` // why there is no session
}

// Blocked is an address that a node cannot connect to.
type Blocked struct {
	Address string `json:"address"`
	How     string `json:"how"` // one of the How… values
	Error   string `json:"error"`
}

// How an address is blocked.
const (
	HowRefused = "refused" // its host says that nobody listens
	HowSilent  = "silent"  // nothing came back
	HowFailed  = "failed"  // somebody answered, and it came to nothing
)

// Finding is something to mend, and how.
type Finding struct {
	Node  string `json:"node,omitempty"` // where; empty: between nodes
	About string `json:"about"`          // stays the same while the text changes
	Says  string `json:"says"`
	Cure  string `json:"cure"` // a line to type or a setting to write
}

// Examined is what a Handler may do beyond: looking at itself and at all nodes. NewHandler serves it when its Handler is one.
type Examined interface {
	Checkups(ctx context.Context, local bool) ([]Checkup, error)
}

func serveCheckup(mux *http.ServeMux, s *service, handler Handler) {
	if h, ok := handler.(Examined); ok {
		mux.HandleFunc(PathCheckup, s.question(func(r *http.Request) (any, error) {
			local, err := flagParam(r, "local")
			if err != nil {
				return nil, err
			}
			return h.Checkups(r.Context(), local)
		}))
	}
}

// Checkups has all nodes examine themselves and their ways to each other.
func (c *Client) Checkups(ctx context.Context) ([]Checkup, error) {
	var out []Checkup
	return out, c.get(ctx, PathCheckup, &out)
}
