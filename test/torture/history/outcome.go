package history

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Outcome is what a client knows about its command.
type Outcome uint8

// Outcomes.
const (
	OK Outcome = iota
	Refused
	Unknown
)

// String returns the outcome's name.
func (o Outcome) String() string { return [...]string{"ok", "refused", "unknown"}[o] }

// refusals are the error codes that guarantee that nothing was written. Any other error, or no
// reply at all, is Unknown.
var refusals = []string{"READONLY", "LOADING", "TRYAGAIN", "NOREPLICAS", "MASTERDOWN", "OOM", "MISCONF", "EXECABORT", "MOVED"}

// OutcomeOf classifies a command's error. A nil reply (redis.Nil) is OK.
func OutcomeOf(err error) Outcome {
	if err == nil || errors.Is(err, redis.Nil) {
		return OK
	}
	var answered redis.Error
	if errors.As(err, &answered) {
		for _, code := range refusals {
			if strings.HasPrefix(answered.Error(), code) {
				return Refused
			}
		}
	}
	return Unknown
}
