package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// startReferencePair starts the reference server (reference.go) as a standby and an active.
func startReferencePair(ctx context.Context, o options, dir string) (*deployment, error) {
	run := &deployment{socket: filepath.Join(dir, "bound.sock")}
	ports, err := freePorts(1)
	if err != nil {
		return run, err
	}
	self, err := os.Executable()
	if err != nil {
		return run, err
	}
	addr := fmt.Sprintf("127.0.0.1:%d", ports[0])
	for _, p := range [][]string{
		{"bound b", "-standby", addr, "-log", filepath.Join(dir, "b.log")},
		{"bound a", "-client", run.socket, "-peer", addr, "-log", filepath.Join(dir, "a.log")},
	} {
		child, err := start(p[0], filepath.Join(o.dir, p[0]+".out"), self, append([]string{referenceCommand}, p[1:]...)...)
		if err != nil {
			return run, err
		}
		run.all = append(run.all, child)
	}
	return run, poll(ctx, run, func(context.Context) bool { _, err := sendInline(run.socket, "PING"); return err == nil })
}
