package client

import (
	"encoding"
	"fmt"
	"strings"
)

// checkShareable returns [ErrSharedConnection] if a command would change its connection, which the
// next caller gets from the pool.
func checkShareable(args []any) error {
	name := commandWord(args, 0)
	if name == "CLIENT" || name == "SCRIPT" {
		name += " " + commandWord(args, 1)
	}
	advice := alternativeTo(name)
	if advice == "" || (name == "HELLO" && len(args) == 1) { // HELLO alone only describes it
		return nil
	}
	return fmt.Errorf("client: %s was not sent: %w; %s", name, ErrSharedConnection, advice)
}

// alternativeTo returns what to use instead of a command that changes its connection, and "" for
// any other.
func alternativeTo(command string) string {
	switch command {
	case "MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH":
		return "send the commands as one EVAL script with Do or Write"
	case "SELECT":
		return "use a Client with Options.Database"
	case "AUTH", "HELLO":
		return "use a Client with Options.User and Options.Password"
	case "REPLD.RECEIPTS":
		return "use DoReceipt or WriteReceipt"
	case "QUIT", "RESET":
		return "use Close, and New for another Client"
	case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE",
		"MONITOR", "SYNC", "PSYNC", "REPLCONF", "READONLY", "READWRITE", "ASKING", "SCRIPT DEBUG",
		"CLIENT REPLY", "CLIENT TRACKING", "CLIENT CACHING", "CLIENT SETNAME", "CLIENT SETINFO",
		"CLIENT NO-EVICT", "CLIENT NO-TOUCH":
		return "use a connection of your own, such as one from go-redis"
	}
	return ""
}

// commandWord returns args[i] in upper case, if there is one that go-redis sends as text.
func commandWord(args []any, i int) string {
	if i >= len(args) {
		return ""
	}
	var word string
	switch arg := args[i].(type) {
	case string:
		word = arg
	case []byte:
		word = string(arg)
	case *string:
		if arg != nil {
			word = *arg
		}
	case encoding.BinaryMarshaler:
		text, _ := arg.MarshalBinary() // go-redis reports the error
		word = string(text)
	}
	return strings.ToUpper(word)
}
