package commands

import "repld/internal/redis/script"

// At the size limit, a record that adds data is refused if Redis would refuse any part of it under
// maxmemory. Redis goes by flags alone, so it also refuses writes that add nothing. Those are
// admitted here.

// BeginOOMCheck is called with the command that the record executes.
func (c *Call) BeginOOMCheck(cmd *Command) {
	if c.Txn != nil {
		c.Txn.AdmitAtSizeLimit(!cmd.Has(DenyOOM))
	}
}

// DenyOOMIf adds a part to the record. denied is whether Redis refuses it when out of memory.
func (c *Call) DenyOOMIf(denied bool) {
	if denied && c.Txn != nil {
		c.Txn.AdmitAtSizeLimit(false)
	}
}

// beginOOMCheck judges a script or function that declares its flags by those alone.
func (r *scriptRun) beginOOMCheck(flags script.Flags) {
	r.firstWriteDecides = flags&script.NoShebang != 0
	r.outer.DenyOOMIf(flags&(script.NoShebang|script.AllowOOM|script.NoWrites) == 0)
}

// checkOOM is called before each command of a script. Redis cannot undo writes, so it lets a script
// without flags finish once it has called a write command, even one that changed nothing.
func (r *scriptRun) checkOOM(cmd *Command) {
	if r.firstWriteDecides && cmd.Has(Write) {
		r.firstWriteDecides = false
		r.outer.DenyOOMIf(cmd.Has(DenyOOM))
	}
}
