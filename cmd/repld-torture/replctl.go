package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"repld/internal/torture"
)

// outcome is the output of -o replctl. cmd/replctl decodes it and prints it in its own formats.
type outcome struct {
	Error     string          `json:"error,omitempty"` // why the run could not be completed
	OK        bool            `json:"ok"`
	Report    *torture.Report `json:"report,omitempty"`
	Table     string          `json:"table,omitempty"`
	Scenarios [][3]string     `json:"scenarios,omitempty"` // set by -list
}

func outcomeOf(r *torture.Report, err error) outcome {
	if err != nil {
		return outcome{Error: err.Error()}
	}
	var table strings.Builder
	r.Table(&table)
	return outcome{OK: r.OK(), Report: r, Table: table.String()}
}

// print writes o to standard output and returns the exit code, which is 0 if o was written.
func (o outcome) print() int {
	if err := json.NewEncoder(os.Stdout).Encode(o); err != nil {
		fmt.Fprintln(os.Stderr, "torture:", err)
		return 2
	}
	return 0
}
