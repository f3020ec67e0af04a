package archive

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// Each list of machines has the next number, because a locked store overwrites nothing.
const (
	machinesFolder = "machines"
	machinesName   = machinesFolder + "/%08d.json"
)

var machinesPattern = regexp.MustCompile(`^machines/\d{8}\.json$`)

// Machine is a member of the group that writes an archive. A restore must stop it or give it up
// before it takes the archive over (R31).
type Machine struct {
	Name    string `json:"name"`
	Addr    string `json:"addr,omitempty"` // of its peer listener
	Witness bool   `json:"witness,omitempty"`
	// Host identifies a node without peers: the host name, a colon and the data directory.
	Host string `json:"host,omitempty"`
}

type machineList struct {
	Machines []Machine `json:"machines"`
}

// Machines returns the members that were last recorded in this generation. It returns nil if none
// were, as by release 0.5.0 and earlier.
func (a *Archive) Machines(ctx context.Context) ([]Machine, error) {
	names, _, err := a.listMachineLists(ctx)
	if err != nil || len(names) == 0 {
		return nil, err
	}
	return a.readMachines(ctx, names[len(names)-1])
}

// listMachineLists returns the names of the lists in order, and describes the last.
func (a *Archive) listMachineLists(ctx context.Context) (all []string, last ObjectInfo, err error) {
	err = a.list(ctx, machinesFolder, func(name string, i ObjectInfo) error {
		all = append(all, name)
		last = i
		return nil
	})
	return all, last, err
}

func (a *Archive) readMachines(ctx context.Context, name string) ([]Machine, error) {
	r, err := a.get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var list machineList
	if err := decodeChecksummed(r, &list); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return list.Machines, nil
}

// SetMachines records the members, unless a recent and intact list has them.
func (a *Archive) SetMachines(ctx context.Context, all []Machine) error {
	names, last, err := a.listMachineLists(ctx)
	if err != nil {
		return err
	}
	number := 0
	if len(names) > 0 {
		name := names[len(names)-1]
		_, _ = fmt.Sscanf(name, machinesName, &number) // it matches machinesPattern
		have, err := a.readMachines(ctx, name)
		if err != nil && !isUnusable(err) {
			return err
		}
		if slices.Equal(have, all) && time.Since(last.Modified) < renewExpiring {
			return nil
		}
	}
	text, err := encodeChecksummed(machineList{all})
	if err != nil {
		return err
	}
	if err := a.putOnce(ctx, fmt.Sprintf(machinesName, number+1), text); err != nil {
		return err
	}
	// The previous list stays for a reader that has just listed it.
	for _, name := range names[:max(len(names)-1, 0)] {
		if a.store.Delete(ctx, a.objectKey(name)) != nil {
			break // it does no harm
		}
	}
	return nil
}
