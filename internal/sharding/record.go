package sharding

import (
	"encoding/json"
	"fmt"

	"repld/internal/base/slots"
	"repld/internal/base/strictjson"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
)

const (
	recordSetting = rules.SlotsSetting
	recordVersion = 1
	rangeOwned    = "owned"
)

// record is a group's proof that it owns its slots.
type record struct {
	Version  int           `json:"version"`
	Space    string        `json:"space"`
	Group    string        `json:"group"`
	Ranges   []recordRange `json:"ranges"`
	Complete bool          `json:"complete"` // all groups had a record, so keys may exist
}

// recordRange has a state and a generation so that a later version can move slots.
type recordRange struct {
	slots.Range
	State      string `json:"state"`
	Generation uint64 `json:"generation"`
}

// claim is the content of a record that has to match the configuration.
type claim struct {
	space, group string
	slots        slots.Set
}

func (c *claim) String() string {
	return fmt.Sprintf("slots %s of group %s in slot space %q", &c.slots, c.group, c.space)
}

func (c *claim) encode(complete bool) string {
	r := record{Version: recordVersion, Space: c.space, Group: c.group, Complete: complete}
	for _, span := range c.slots.Ranges() {
		r.Ranges = append(r.Ranges, recordRange{Range: span, State: rangeOwned, Generation: 1})
	}
	text, _ := json.Marshal(r) // strings and numbers cannot fail
	return string(text)
}

func decodeRecord(text string) (c *claim, complete bool, err error) {
	var r record
	if err := strictjson.Decode([]byte(text), &r); err != nil {
		return nil, false, err
	}
	if r.Version != recordVersion {
		return nil, false, fmt.Errorf("version %d, known %d", r.Version, recordVersion)
	}
	var spans []slots.Range
	for _, span := range r.Ranges {
		if span.State != rangeOwned || span.First > span.Last || span.Last >= slots.Count {
			return nil, false, fmt.Errorf("unsupported range %s in state %q", span.Range, span.State)
		}
		spans = append(spans, span.Range)
	}
	return &claim{r.Space, r.Group, *slots.NewSet(spans...)}, r.Complete, nil
}

// compare returns the state that a stored record gives the configured claim c, and the cause of a
// conflict.
func (c *claim) compare(text string) (admin.SlotState, string) {
	switch stored, complete, err := decodeRecord(text); {
	case err != nil:
		return admin.SlotsConflict, fmt.Sprintf("its slot record has an unknown format (%v); upgrade repld", err)
	case *stored != *c:
		return admin.SlotsConflict, fmt.Sprintf(
			"its data belongs to %s, but the configuration has %s; correct slots and slot_space, or restore this group's own backup", stored, c)
	case complete:
		return admin.SlotsServing, ""
	}
	return admin.SlotsClaimed, ""
}
