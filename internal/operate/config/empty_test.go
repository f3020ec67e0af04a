package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestNoSettingSilentlyTakesZeroForItsDefault(t *testing.T) {
	for i, f := range fields(&Config{}) {
		zero := "0"
		if f.isEmpty() {
			zero = ""
		}
		env := map[string]string{"REPLD_CLUSTER": "shop", "REPLD_NODE": "a", "REPLD_DATA": "/data"}
		env[f.envName()] = zero
		c, err := Load(LoadOptions{Env: env})
		if err != nil {
			continue
		}
		got := fields(c)[i]
		warned := strings.Contains(fmt.Sprint(c.Warnings), f.Key+": cannot be empty")
		if kept := got.isEmpty() || got.Value.IsZero(); kept == warned {
			t.Errorf("%s: %q became %v, with the warnings %q", f.Key, zero, got.Value, c.Warnings)
		}
	}
}
