package main

import (
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

// showProgress shows the progress of a long-running operation: as a redrawn bar on a terminal, or
// else as one line per event. It writes to standard error, so that standard output holds only
// results. It adds the time left to each event that has a percentage.
func (a *app) showProgress(e admin.Event) {
	a.progress.Lock()
	defer a.progress.Unlock()
	e.Message = escape.Line(e.Message)
	left := ""
	if e.Percent > 0 {
		left = a.phase.timeLeft(e.Percent, a.now())
	}
	switch {
	case e.Percent <= 0:
		a.endProgressBar()
		fmt.Fprintf(a.terminal, "  %s\n", e.Message)
	case terminalWidth(a.terminal) == 0:
		if left != "" {
			left = ", " + left
		}
		fmt.Fprintf(a.terminal, "  %s (%.0f %%%s)\n", e.Message, e.Percent, left)
	default:
		if left != "" {
			e.Message = left + "  " + e.Message // a narrow terminal cuts the end off
		}
		fmt.Fprint(a.terminal, "\r"+formatProgressBar(e.Message, e.Percent, terminalWidth(a.terminal))+"\x1b[K")
		if a.bar = true; e.Percent >= 100 {
			a.endProgressBar()
		}
	}
}

// progressPhase is a series of events whose percentage does not fall.
type progressPhase struct {
	began       time.Time
	first, last float64 // percent; 0 before the first event
}

// timeLeft records an event, and extrapolates the phase's average speed. It returns "" in the first
// second, and at the end.
func (p *progressPhase) timeLeft(percent float64, now time.Time) string {
	if p.last == 0 || percent < p.last {
		*p = progressPhase{began: now, first: percent}
	}
	p.last = percent
	elapsed := now.Sub(p.began)
	if elapsed < time.Second || percent == p.first || percent >= 100 {
		return ""
	}
	seconds := math.Ceil(elapsed.Seconds() * (100 - percent) / (percent - p.first))
	return (time.Duration(min(seconds, math.MaxInt32)) * time.Second).String() + " left"
}

// endProgressBar begins a new line below a bar.
func (a *app) endProgressBar() {
	if a.bar {
		a.bar = false
		fmt.Fprintln(a.terminal)
	}
}

const barCells = 24

// formatProgressBar formats a progress bar and its message. It truncates them to the terminal
// width, because a wrapped line cannot be redrawn.
func formatProgressBar(message string, percent float64, columns int) string {
	done := int(barCells * min(percent, 100) / 100)
	text := []rune(fmt.Sprintf("  [%s%s] %3.0f %%  %s", strings.Repeat("#", done), strings.Repeat(".", barCells-done), percent, message))
	return string(text[:min(len(text), max(columns-1, 0))])
}

// terminalWidth returns the number of columns of w, or 0 if w is not a terminal.
func terminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	columns, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	if columns == 0 {
		return 80 // the terminal does not report its size
	}
	return columns
}
