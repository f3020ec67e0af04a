package copies

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"time"

	"repld/internal/group/restore/rules"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/aclfile"
	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
	"repld/wal"
)

// PlanSetting is the replicated setting in which a target of a reshard keeps the plan.
const PlanSetting = protocol.TargetSetting + "/plan"

// CopiedFrom returns the old cluster in the value of [PlanSetting], or a placeholder.
func CopiedFrom(setting []byte) string {
	var plan protocol.Plan
	_ = json.Unmarshal(setting, &plan) // it only supplies a name for a message
	return cmp.Or(plan.From.Name, "CLUSTER")
}

// AddChanges adds the records of a frame that follow an LSN to c.
func AddChanges(c *admin.Changes, f *wal.Frame, after wal.LSN) error {
	if f.Last() <= after {
		return nil
	}
	c.End = f.End()
	return f.Each(func(r wal.Record) error {
		if r.LSN > after && r.Kind.Effects() && addRecord(c, r) {
			c.Writes++
		}
		return nil
	})
}

// HasWrite reports whether a frame has, or may have, a write of a client.
func HasWrite(f *wal.Frame) bool {
	var c admin.Changes
	return AddChanges(&c, f, 0) != nil || c.Writes > 0
}

// addRecord notes users, settings and reshards, and reports whether a client may have written the
// record.
func addRecord(c *admin.Changes, r wal.Record) (write bool) {
	parsed, err := layout.Parse(r.Kind, r.Payload)
	if err != nil {
		return true
	}
	c.StateVersion = max(c.StateVersion, int(parsed.Version))
	for rest := parsed.Ops; len(rest) > 0; {
		var op layout.Operation
		op, rest, _ = layout.NextOperation(rest) // Parse has validated it
		addOperation(c, op)
	}
	changes, err := keychange.DecodeWithOrigin(r, time.Time{})
	if err != nil || parsed.Users {
		return true
	}
	background := changes.Origin.Expiry || changes.Origin.Eviction || changes.Conversion
	return !background && len(changes.Keys)+len(changes.Databases)+len(changes.Libraries) > 0
}

func addOperation(c *admin.Changes, op layout.Operation) {
	if len(op.Key) == 0 || layout.RowClass(op.Key[0]) != layout.RowScript {
		return
	}
	set := op.Kind == layout.KindSet
	if name, ok := bytes.CutPrefix(op.Key, layout.UserRow("")); ok {
		if c.Users == nil {
			c.Users = map[string]bool{}
		}
		if c.Rules == nil {
			c.Rules = map[string]string{}
		}
		c.Users[string(name)], c.Rules[string(name)] = set, ""
		if set {
			c.Rules[string(name)] = string(op.Value[1:]) // after the version
		}
	}
	if name, ok := bytes.CutPrefix(op.Key, layout.SettingRow("")); ok {
		if parameter := parameterOf(string(name)); parameter != "" && !slices.Contains(c.Settings, parameter) {
			c.Settings = append(c.Settings, parameter)
		}
	}
	if set && bytes.Equal(op.Key, layout.SettingRow(rules.AwaitedSetting)) {
		c.Awaited = string(layout.ScriptSource(op.Value))
	}
	if set && bytes.Equal(op.Key, layout.SettingRow(PlanSetting)) {
		c.CopiedFrom = CopiedFrom(op.Value[1:]) // after the version
	}
}

// parameterOf returns the parameter of CONFIG SET that a replicated setting holds, or "".
func parameterOf(setting string) string {
	switch setting {
	case layout.ModulesSetting:
		return "json-enabled"
	case "notify-keyspace-events":
		return setting
	}
	return ""
}

// ReadACLFile describes an ACL file. The path "" stands for one without users.
func ReadACLFile(path string) (rules.ACLFile, error) {
	file, err := aclfile.Read(path)
	if err != nil || path == "" {
		return rules.ACLFile{}, err
	}
	out := rules.ACLFile{Users: file.Users(), Replicated: file.Replicated()}
	if err := file.CheckSave(); err != nil {
		out.Unwritable = err.Error()
	}
	return out, nil
}
