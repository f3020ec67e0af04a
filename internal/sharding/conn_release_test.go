package sharding

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyNeighboringReleasesShareTheDirectory(t *testing.T) {
	own := newHello(twoGroupOptions("a"))
	for protocol, refused := range map[int]bool{
		0: false, own.Protocol - 1: false, own.Protocol + 1: false,
		own.Protocol - 2: true, own.Protocol + 2: true,
	} {
		peer := newHello(twoGroupOptions("b"))
		peer.Protocol = protocol
		err := own.check(peer)
		if (err != nil) != refused || strings.Contains(fmt.Sprint(err), "stop all nodes") != refused {
			t.Errorf("protocol %d: %v", protocol, err)
		}
	}
}
