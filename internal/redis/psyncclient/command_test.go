package psyncclient

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"repld/internal/redis/aof"
)

func TestCommandLimits(t *testing.T) {
	const words = 1<<20 + 1
	many := fmt.Sprintf("*%d\r\n", words) + strings.Repeat("$1\r\na\r\n", words)
	c := &Conn{}
	c.setReader(strings.NewReader(many + "*1\r\n$536870913\r\n"))
	if args, size, err := c.ReadCommand(); err != nil || len(args) != words || size != int64(len(many)) {
		t.Fatalf("got %d words, %d bytes, error %v", len(args), size, err)
	}
	if _, _, err := c.ReadCommand(); !errors.Is(err, aof.ErrTooLong) {
		t.Errorf("got %v, want %v", err, aof.ErrTooLong)
	}
}
