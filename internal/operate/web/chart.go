package web

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Chart is a graph of the last minutes, ready for the template.
type Chart struct {
	Title       string
	Value, Note string // the newest value, and what it means
	Top, Since  string // labels of the axes
	Lines       []Line // empty if nothing was measured
}

// Line is one line of a chart. Its paths are in SVG syntax.
type Line struct {
	Name, Value string
	Color       int
	Path        string
	Area        string // set for the first line only
}

// The size of a chart in parts.html, and the number of colors in page.css.
const (
	chartWidth, chartHeight = 300, 100
	chartColors             = 6
)

// chartSpec declares a chart.
type chartSpec struct {
	title, note string
	unit        unit
	headline    measure
	series      []series
}

type series struct {
	name  string
	color int
	value measure
}

// draw returns the chart of samples, which are sorted oldest first. It omits series without values.
func (spec chartSpec) draw(samples []sample) Chart {
	c := Chart{Title: spec.title, Value: noValue, Note: spec.note}
	if len(samples) == 0 {
		return c
	}
	var shown []series
	var peak float64
	for _, s := range spec.series {
		has := false
		for _, at := range samples {
			if v := s.value(at); !math.IsNaN(v) {
				has, peak = true, max(peak, v)
			}
		}
		if has {
			shown = append(shown, s)
		}
	}
	newest, top := samples[len(samples)-1], spec.unit.top(peak)
	window := min(max((samples[0].age+time.Minute-1).Truncate(time.Minute), time.Minute), 5*time.Minute)
	c.Value, c.Top, c.Since = spec.unit.text(spec.headline(newest)), spec.unit.text(top), fmt.Sprintf("%.0f min ago", window.Minutes())
	for i, s := range shown {
		line := Line{Name: s.name, Value: spec.unit.text(s.value(newest)), Color: s.color % chartColors}
		if line.Path, line.Area = trace(samples, s.value, window, top); i > 0 {
			line.Area = ""
		}
		c.Lines = append(c.Lines, line)
	}
	return c
}

// trace returns the path of a measure and that of the area below it. Both have a gap where a value
// is missing.
func trace(samples []sample, value measure, window time.Duration, top float64) (line, area string) {
	var run []string
	var first, last float64
	endRun := func() {
		if len(run) > 0 {
			points := strings.Join(run, " ")
			line += "M" + points + "h0" // makes a single point visible
			area += fmt.Sprintf("M%.1f,%d %s %.1f,%[2]dz", first, chartHeight, points, last)
		}
		run = nil
	}
	for _, s := range samples {
		v := value(s)
		if math.IsNaN(v) {
			endRun()
			continue
		}
		if last = chartWidth * max(1-s.age.Seconds()/window.Seconds(), 0); len(run) == 0 {
			first = last
		}
		run = append(run, fmt.Sprintf("%.1f,%.1f", last, chartHeight*(1-v/top)))
	}
	endRun()
	return line, area
}
