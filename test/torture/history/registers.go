package history

import (
	"fmt"
	"math"
	"sort"
	"strconv"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is an operation on one key.
type Kind uint8

// Operations.
const (
	Get    Kind = iota
	Set         // SET key arg
	GetSet      // SET key arg GET
	SetNX       // SETNX key arg: 1 or 0
	Del         // DEL key: 1 or 0
	Incr        // INCR key, on keys that hold numbers only
)

// Op is one operation on a key as its client saw it.
type Op struct {
	Client  int
	Key     string
	Kind    Kind
	Arg     string
	Found   bool   // Get, GetSet: there was a value
	Reply   string // Get, GetSet: the value; SetNX, Del, Incr: the number
	Outcome Outcome
	Call    int64 // nanoseconds on one clock
	Return  int64
}

// String is the operation in one line.
func (o Op) String() string {
	reply := o.Reply
	if (o.Kind == Get || o.Kind == GetSet) && !o.Found {
		reply = "(nil)"
	}
	if o.Outcome != OK {
		reply = o.Outcome.String()
	}
	name := [...]string{"GET", "SET", "GETSET", "SETNX", "DEL", "INCR"}[o.Kind]
	return fmt.Sprintf("client %d: %s %s %s = %s [%d %d]", o.Client, name, o.Key, o.Arg, reply, o.Call, o.Return)
}

// Registers collects operations. It is safe for concurrent use.
type Registers struct {
	mu  sync.Mutex
	ops map[string][]Op
	n   int
}

// Add records an operation. It ignores refused operations, which did not happen, and reads with an
// unknown outcome. If a refused value is read anyway, no operation explains it and the check fails.
func (r *Registers) Add(o Op) {
	if o.Outcome == Refused || o.Outcome == Unknown && o.Kind == Get {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ops == nil {
		r.ops = map[string][]Op{}
	}
	r.ops[o.Key] = append(r.ops[o.Key], o)
	r.n++
}

// Len is the number of operations.
func (r *Registers) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.n
}

// Verdict is what Check found.
type Verdict struct {
	Keys, Ops int
	Bad       []string // keys that are not linearizable, with their operations
	Undecided []string // keys whose check timed out
}

// Check checks each key for linearizability, spending at most limit per key.
func (r *Registers) Check(limit time.Duration) Verdict {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := Verdict{Ops: r.n}
	keys := make([]string, 0, len(r.ops))
	for k := range r.ops {
		keys = append(keys, k)
	}
	sort.Strings(keys)
	for _, k := range keys {
		v.Keys++
		ops := r.ops[k]
		switch porcupine.CheckOperationsTimeout(register, operations(ops), limit) {
		case porcupine.Illegal:
			v.Bad = append(v.Bad, describe(k, ops))
		case porcupine.Unknown:
			v.Undecided = append(v.Undecided, fmt.Sprintf("%s: %d operations", k, len(ops)))
		}
	}
	return v
}

// shownOps limits the operations printed for a failed key.
const shownOps = 40

func describe(key string, ops []Op) string {
	text := fmt.Sprintf("%s: its %d operations have no valid order:", key, len(ops))
	for i, o := range ops {
		if i == shownOps {
			return text + "\n  …"
		}
		text += "\n  " + o.String()
	}
	return text
}

// operations converts ops for porcupine. Those with an unknown outcome never return, so they may
// take effect at any time after their call.
func operations(ops []Op) []porcupine.Operation {
	out := make([]porcupine.Operation, len(ops))
	for i, o := range ops {
		end := o.Return
		if o.Outcome == Unknown {
			end = math.MaxInt64
		}
		out[i] = porcupine.Operation{ClientId: o.Client, Input: o, Output: o, Call: o.Call, Return: end}
	}
	return out
}

// value is a key's content.
type value struct {
	exists bool
	text   string
}

// register models a single Redis key.
var register = porcupine.Model{
	Init: func() any { return value{} },
	Step: func(state, input, _ any) (bool, any) {
		s, o := state.(value), input.(Op)
		reply, found, next := s.step(o)
		return o.Outcome == Unknown || reply == o.Reply && found == o.Found, next
	},
	Equal: func(a, b any) bool { return a == b },
}

// step applies o to s and returns the reply and the new value.
func (s value) step(o Op) (reply string, found bool, next value) {
	switch o.Kind {
	case Set:
		return "", false, value{true, o.Arg}
	case GetSet:
		return s.text, s.exists, value{true, o.Arg}
	case SetNX:
		if s.exists {
			return "0", false, s
		}
		return "1", false, value{true, o.Arg}
	case Del:
		if s.exists {
			return "1", false, value{}
		}
		return "0", false, s
	case Incr:
		n, _ := strconv.ParseInt(s.text, 10, 64) // an absent key counts as 0
		text := strconv.FormatInt(n+1, 10)
		return text, false, value{true, text}
	}
	return s.text, s.exists, s
}
