package sample

import (
	"os"
	"testing"

	"repld/test/support/testenv"
)

func TestNames(t *testing.T) {
	for _, name := range []string{`it's $(a|b) #1/[x]`, `it's $(a|b) #1/[x] too`} {
		t.Run(name, func(t *testing.T) {
			t.Log("the seed is", os.Getenv("SAMPLE_SEED"))
			t.Log("replay:", testenv.Replay(t.Name(), "SAMPLE_SEED=7"))
		})
	}
}

func TestLong(t *testing.T) { testenv.Long(t) }

func TestFails(t *testing.T) { t.Fatal("as it should") }
