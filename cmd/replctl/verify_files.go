package main

import (
	"context"
	"fmt"
	"io"

	"repld/internal/inspect"
)

// verifyFiles verifies a directory or an archive, and prints the report.
func (a *app) verifyFiles(ctx context.Context, what string, o inspect.Options) error {
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	o.Group, o.Progress = a.group, a.archiveProgress()
	r, err := inspect.Verify(ctx, what, o)
	if err != nil {
		return err
	}
	if err := a.emit(r, func(w io.Writer) { printDirReport(w, r) }); err != nil {
		return err
	}
	return exitSilently(dirReportExitCode(r))
}

func dirReportExitCode(r inspect.Report) int {
	switch r.Verdict() {
	case inspect.VerdictOK:
		return exitOK
	case inspect.VerdictDamaged:
		return exitDifference
	}
	return exitError
}

func printDirReport(w io.Writer, r inspect.Report) {
	for _, g := range r.Groups {
		fmt.Fprintf(w, "%s, group %s\n", r.Dir, g.Group)
		rows := make([][]string, 0, len(g.Checks))
		for _, c := range g.Checks {
			rows = append(rows, []string{c.What, c.Verdict, c.Detail})
		}
		writeTable(w, []string{"CHECK", "VERDICT", "DETAIL"}, rows)
	}
	switch dirReportExitCode(r) {
	case exitOK:
		fmt.Fprintln(w, "\nverify: ok")
	case exitError:
		fmt.Fprintln(w, "\nverify: INCOMPLETE, some checks could not run")
	default:
		fmt.Fprintln(w, "\nverify: FAILED, see above")
	}
}
