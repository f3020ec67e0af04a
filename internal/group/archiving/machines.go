package archiving

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"repld/internal/archive"
)

// machinesInterval is how often the archive's list of machines is checked, so that it is renewed
// before a lifecycle rule deletes it.
const machinesInterval = time.Hour

// recordedMachines is what this node has last stored in the archive.
type recordedMachines struct {
	list []archive.Machine
	at   time.Time
}

// machines returns the members of the group, by name.
func (a *Archiver) machines() (all []archive.Machine) {
	for _, p := range a.o.Members() {
		m := archive.Machine{Name: p.Name, Addr: p.Addr, Witness: p.Witness}
		if m.Addr == "" {
			host, _ := os.Hostname() // without it, the entry matches no machine
			m.Host = host + ":" + a.o.Dir
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(x, y archive.Machine) int { return strings.Compare(x.Name, y.Name) })
	return all
}

// recordMachines keeps the archive's list of machines current, from the first commit on.
func (a *Archiver) recordMachines(ctx context.Context) error {
	a.mu.Lock()
	ar := a.mu.open
	a.mu.Unlock()
	if ar == nil || a.o.Committed.LSN() == 0 {
		return nil
	}
	list := a.machines()
	last := a.recorded.Load()
	if last != nil && slices.Equal(list, last.list) && time.Since(last.at) < machinesInterval {
		return nil
	}
	err := a.writeNote(ctx, ar, func() error { return ar.SetMachines(ctx, list) })
	if err == nil {
		a.recorded.Store(&recordedMachines{list, time.Now()})
	}
	return err
}
