package migrate

import (
	"errors"
	"fmt"
	"strings"

	"repld/internal/kv/layout"
	"repld/internal/redis/datatypes"
	"repld/internal/redis/psyncclient"
	"repld/internal/redis/rdb"
)

// producerOf asks a source for its version, on which the results of a module's commands depend. A
// source that refuses to tell is an unknown one.
func producerOf(c *psyncclient.Conn) (rdb.Producer, error) {
	info, err := c.Info("server")
	if errors.As(err, new(psyncclient.Error)) {
		err = nil
	}
	return rdb.Producer{RedisVersion: info["redis_version"], ValkeyVersion: info["valkey_version"]}, err
}

// checkHasModules returns an error if Redis lacks a module that this group has enabled. As a
// replica, it would reject the values of that module.
func (i *Importer) checkHasModules(c *psyncclient.Conn) error {
	enabled, _ := i.o.Setting(layout.ModulesSetting)
	for _, m := range datatypes.Modules() {
		if !layout.ModuleSet(enabled).Has(m.ID) {
			continue
		}
		// The module has another name in Valkey. Without its key, a command has no effect.
		_, err := c.Do(m.Commands()[0].Name)
		refusal, answered := errors.AsType[psyncclient.Error](err)
		if err != nil && !answered {
			return err
		}
		if strings.HasPrefix(string(refusal), "ERR unknown command") {
			return fmt.Errorf("it lacks the module %s, whose values it would lose: load that there, "+
				"or run CONFIG SET %s no here", m.Name, m.Param)
		}
	}
	return nil
}
