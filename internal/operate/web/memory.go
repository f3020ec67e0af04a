package web

import (
	"fmt"

	"repld/internal/base/membudget"
)

// Memory is the memory budget of a node, formatted for display.
type Memory struct {
	Level   HealthLevel `json:"level"`
	Working string      `json:"working"`
	Percent int         `json:"-"` // of the working memory
	Budget  string      `json:"budget"`
	Caches  string      `json:"caches"`
	Clients string      `json:"clients"`
	Records string      `json:"records"`
	Scripts string      `json:"scripts"`
}

func describeMemory(u membudget.Usage) Memory {
	m := Memory{
		Level: OK, Budget: sizeOrNoValue(u.Total), Caches: sizeOrNoValue(u.Caches),
		Clients: sizeOrNoValue(u.Connections + u.Input + u.Output + u.Retained),
		Records: sizeOrNoValue(u.Records), Scripts: sizeOrNoValue(u.Scripts),
	}
	m.Percent = int(100 * u.Used() / max(u.Working, 1))
	m.Working = fmt.Sprintf("%d%% of %s", m.Percent, sizeOrNoValue(u.Working))
	if u.Waiting > 0 {
		m.Level = Warn
		m.Working += ", " + pluralize(u.Waiting, "client waits", "clients wait")
	}
	return m
}
