package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"repld/test/torture"
)

// replctlOutput is the output of -o replctl. cmd/replctl decodes it and prints it in its own
// formats.
type replctlOutput struct {
	Error     string          `json:"error,omitempty"` // why the run could not be completed
	OK        bool            `json:"ok"`
	Report    *torture.Report `json:"report,omitempty"`
	Table     string          `json:"table,omitempty"`
	Scenarios [][3]string     `json:"scenarios,omitempty"` // set by -list
}

func replctlOutputOf(r *torture.Report, err error) replctlOutput {
	if err != nil {
		return replctlOutput{Error: err.Error()}
	}
	var table strings.Builder
	r.Table(&table)
	return replctlOutput{OK: r.OK(), Report: r, Table: table.String()}
}

// print writes o to standard output and returns the exit code, which is 0 if o was written.
func (o replctlOutput) print() int {
	if err := json.NewEncoder(os.Stdout).Encode(o); err != nil {
		fmt.Fprintln(os.Stderr, "torture:", err)
		return 2
	}
	return 0
}
