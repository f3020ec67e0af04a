package reshard

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"repld/internal/base/strictjson"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// planSetting holds the plan of a target.
const planSetting = protocol.TargetSetting + "/plan"

// progressSetting holds what a target has of a source.
func progressSetting(source string) string { return protocol.TargetSetting + "/from/" + source }

// marks are a group's roles in reshards. The zero value of a field stands for a missing setting.
// Copies share slices, which are therefore replaced and never modified.
type marks struct {
	source      protocol.SourceMark
	target      protocol.TargetMark
	plan        protocol.Plan // of the target
	coordinator protocol.CoordinatorMark
}

// settings is a state or a record. kv.ReadView, kv.Snapshot and kv.Txn implement it.
type settings interface {
	Setting(name string) (value string, ok bool, err error)
}

func readMarks(state settings) (m marks, err error) {
	err = errors.Join(
		readSetting(state, protocol.SourceSetting, &m.source),
		readSetting(state, protocol.TargetSetting, &m.target),
		readSetting(state, planSetting, &m.plan),
		readSetting(state, protocol.CoordinatorSetting, &m.coordinator))
	return m, err
}

// store writes the marks that differ from old.
func (m *marks) store(t *kv.Txn, old *marks) error {
	return errors.Join(
		replaceSetting(t, protocol.SourceSetting, old.source, m.source),
		replaceSetting(t, protocol.TargetSetting, old.target, m.target),
		replaceSetting(t, planSetting, old.plan, m.plan),
		replaceSetting(t, protocol.CoordinatorSetting, old.coordinator, m.coordinator))
}

func (m *marks) empty() bool { return reflect.ValueOf(*m).IsZero() }

// unfinished reports whether a reshard has begun here, and has neither ended nor opened the group.
func (m *marks) unfinished(cluster string) bool {
	return isLiveSource(m.source) || isClosedTarget(m.target) || m.coordinates(cluster) && !isOver(m.coordinator)
}

// coordinates reports whether the group has a coordinator's mark that is not foreign. A foreign
// mark came with a restore under another name. It is inert, or a copy of the first group could
// abort the real reshard.
func (m *marks) coordinates(cluster string) bool { return m.coordinator.Plan.To.Name == cluster }

// sourcesOf returns the sources of a target, each with the slots of the pair.
func (m *marks) sourcesOf(group string) []protocol.Group {
	return m.plan.From.Overlapping(m.plan.To.Group(group))
}

// readSetting leaves v unchanged if the setting does not exist.
func readSetting(state settings, name string, v any) error {
	text, ok, err := state.Setting(name)
	if err == nil && ok {
		err = strictjson.Decode([]byte(text), v)
	}
	if err != nil {
		return fmt.Errorf("read the setting %s: %w", name, err)
	}
	return nil
}

func storeSetting(t *kv.Txn, name string, v any) error {
	if reflect.ValueOf(v).IsZero() {
		return t.DropSetting(name)
	}
	return t.StoreSetting(name, string(encode(v)))
}

func replaceSetting[T any](t *kv.Txn, name string, old, now T) error {
	if equal(old, now) {
		return nil
	}
	return storeSetting(t, name, now)
}

// equal reports whether two values are stored alike.
func equal[T any](a, b T) bool { return bytes.Equal(encode(a), encode(b)) }

// encode returns the JSON of a type of package protocol.
func encode(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("reshard: encode %T: %v", v, err))
	}
	return text
}

// maxEnded is the number of ended reshards whose delayed messages a group recognizes.
const maxEnded = 16

func withEnded(ended []string, id string) []string {
	if slices.Contains(ended, id) {
		return ended
	}
	return slices.Concat(ended[max(0, len(ended)+1-maxEnded):], []string{id})
}

func refusef(format string, args ...any) error {
	return protocol.Errorf(protocol.CodeRefused, format, args...)
}

var (
	errEnded    = refusef("the reshard has ended in this group, by replctl reshard abort or release")
	errStranger = refusef("the group takes no part in this reshard")
)
