package sample

import (
	"testing"

	"repld/test/support/testenv"
)

func TestFirstTier(t *testing.T) { t.Fatal("this test belongs to another tier") }

func TestLong(t *testing.T) {
	testenv.Long(t)
}

func TestAlsoFirstTier(t *testing.T) {
	t.Fatal("this test belongs to another tier")
}
