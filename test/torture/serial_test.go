//go:build e2e

package torture

import (
	"bytes"
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

const serialPace = 5 * time.Millisecond

// TestSerial checks R1, R13, R14, R20, R21 and R25 as clients observe them, on all topologies at
// once. A slow machine completes fewer rounds. REPLD_SERIAL_TIME sets the duration,
// REPLD_SERIAL_FAULT the first fault, and REPLD_SERIAL_BIN a folder with the repld and replctl to
// test.
func TestSerial(t *testing.T) {
	budget, seed := serialBudgetAndSeed(t)
	bin, dir := serialBinaries(t), keptOnFailure(t)
	for name, topology := range map[string]initTopology{"serial-init": oneGroup, "serial-sharded": twoShards} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runSerialInit(t, topology, bin, budget, seed)
		})
	}
	for _, name := range testenv.Size([]string{"serial-three"}, []string{"serial-three", "serial-witness"}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log, table bytes.Buffer
			report, err := Run(t.Context(), Options{
				Repld: filepath.Join(bin, "repld"), Dir: dir, Scenarios: []string{name},
				Budget: budget, Seed: seed, Pace: serialPace,
				FirstFault: os.Getenv("REPLD_SERIAL_FAULT"),
				Logger:     slog.New(slog.NewTextHandler(&log, nil)),
			})
			if err != nil {
				t.Fatal(err)
			}
			report.Table(&table)
			t.Logf("replay: %s\n%s", replayCommand(t, report.Seed), table.String())
			switch row := report.Rows[0]; {
			case row.Result != Passed:
				t.Errorf("%s, after these steps:\n%s", row.Result, log.String())
			case row.Acked == 0 || row.Jobs == 0 || row.Faults+row.Kills == 0:
				t.Errorf("the run lacks writes, jobs or faults: %+v", row)
			}
		})
	}
}

// serialBudgetAndSeed reads the environment. The seed 0 stands for a random one.
func serialBudgetAndSeed(t *testing.T) (time.Duration, uint64) {
	budget, err := time.ParseDuration(cmp.Or(os.Getenv("REPLD_SERIAL_TIME"), "38s"))
	if err != nil {
		t.Fatal(err)
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("REPLD_SEED"), "0"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return budget, seed
}

// serialBinaries returns a folder with repld and replctl.
func serialBinaries(t *testing.T) string {
	t.Helper()
	if dir := os.Getenv("REPLD_SERIAL_BIN"); dir != "" {
		return dir
	}
	return filepath.Dir(cluster.Binary(t, "repld"))
}
