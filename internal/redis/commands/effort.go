package commands

import "repld/internal/kv"

// ExpectEffort announces a computation that can take far longer than reading its input. An error
// must end the command, which then runs again where it delays nobody.
func (c *Call) ExpectEffort(e kv.Effort) error {
	if v, ok := c.View.(interface{ ExpectEffort(kv.Effort) error }); ok {
		return v.ExpectEffort(e)
	}
	return nil
}
