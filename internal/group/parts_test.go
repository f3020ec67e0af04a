package group

import (
	"reflect"
	"slices"
	"testing"
)

// The parts are handed out empty and filled in later, so the compiler misses a forgotten field.
func TestOpenBindsEveryPart(t *testing.T) {
	g := openStoppedGroup(t, 1, nil)
	// A group may lack a Raft token store, log shipping, a memory budget and quiescing.
	optional := []reflect.Type{reflect.TypeOf(g.Raft), reflect.TypeOf(g.ship), reflect.TypeOf(g.o.Memory), reflect.TypeOf(g.o.quiescence)}
	for _, part := range []any{
		g.Self, g.Survey, g.Replacer, g.Upgrader, g.host, g.elections, g.backend, g.status, g.handlers, &g.metrics, g.policy, g.lineage,
		g.writer, g.epochs, g.standby, g.majority, g.single, g.promoter, g.profiler, g.monitor, g.commitPath, &g.quorum,
		g.autoPromoter, g.prePromote, g.blockers, g.leases, g.settingsWriter,
	} {
		v := reflect.ValueOf(part).Elem()
		for field, value := range v.Fields() {
			name := v.Type().Name() + "." + field.Name
			if value.Kind() == reflect.Interface && !value.IsNil() {
				value = value.Elem() // it may hold a nil pointer
			}
			switch value.Kind() {
			case reflect.Pointer, reflect.Func, reflect.Interface:
				if value.IsNil() && !slices.Contains(optional, value.Type()) {
					t.Errorf("%s is nil after Open", name)
				}
			case reflect.Struct:
				if field.Type == reflect.TypeOf(g.quorum) && value.IsZero() {
					t.Errorf("%s is empty after Open", name)
				}
			default:
			}
		}
	}
}
