package daemon

import (
	"testing"

	"repld/internal/operate/config"
)

// A node also reads its password again after it has joined, and after a restore.
func TestEmbeddingProgramLearnsEveryEffectivePassword(t *testing.T) {
	var got string
	d := &daemon{process: &Process{o: Options{OnPassword: func(p string) { got = p }}}}
	c := new(config.Config)
	c.Client.Password = "second"
	d.setEffectiveConfig(c)
	if got != "second" {
		t.Errorf("the program has the password %q", got)
	}
}
