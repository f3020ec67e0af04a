package clocks

import (
	"testing"

	"repld/test/support/bubble"
)

func TestSimulated(t *testing.T) { bubble.Test(t, func(*testing.T) {}) }

func TestReal(*testing.T) {}
