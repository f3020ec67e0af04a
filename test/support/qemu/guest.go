package qemu

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
)

// kernelOptions saves work. Above all, random addresses would make QEMU translate the code of each
// new process again.
const kernelOptions = "root=/dev/vda rw console=ttyS0 quiet norandmaps nokaslr mitigations=off init_on_alloc=0" +
	" audit=0 lsm=capability cryptomgr.notests nowatchdog no_timer_check tsc=reliable"

// Guest is a virtual machine with one processor. Beside its root it has the empty disk /dev/vdb.
type Guest struct {
	Name, IP string

	net *Network
	mac string

	// Each start and each migration replaces these.
	process *proc.Process
	tap     string
	monitor *monitor
}

func (g *Guest) path(extension string) string { return filepath.Join(g.net.dir, g.Name+"."+extension) }

func (g *Guest) createDisks() {
	g.net.exec("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", g.net.image+"/root.img", g.path("root"))
	g.net.exec("qemu-img", "create", "-f", "qcow2", g.path("data"), "4G")
}

// PowerOn starts the guest. It does not wait for the boot.
func (g *Guest) PowerOn() { g.launch() }

func (g *Guest) launch(more ...string) {
	n := g.net
	n.taps++
	g.tap = fmt.Sprint("tap", n.taps)
	kernel := kernelOptions + " systemd.hostname=" + g.Name + " systemd.setenv=ADDRESS=" + g.IP
	cmd := exec.Command("qemu-system-x86_64", "-accel", "tcg", "-cpu", "qemu64,+rdrand", "-m", "768",
		"-nodefaults", "-display", "none", "-serial", "stdio", "-rtc", n.now().Format("base=2006-01-02T15:04:05"),
		"-kernel", n.image+"/vmlinuz", "-initrd", n.image+"/initrd", "-append", kernel,
		// The host does not fail, so it need not sync.
		"-drive", "if=virtio,cache=unsafe,file="+g.path("root"),
		"-drive", "if=virtio,cache=unsafe,file="+g.path("data"),
		"-netdev", "tap,id=net,script=no,downscript=no,ifname="+g.tap,
		"-device", "virtio-net-pci,netdev=net,romfile=,mac="+g.mac,
		"-qmp", "unix:"+g.path(g.tap)+",server=on,wait=off")
	cmd.Args = append(cmd.Args, more...)
	cmd.Env = append(cmd.Environ(), slowClockEnv()...)
	g.process = proctest.Start(n.t, cmd)
	g.monitor = dialMonitor(n.t, g.process, g.path(g.tap))
	g.Connect()
}

// PowerOff ends the guest at once. It loses its page cache, but nothing that it has sent to a disk.
func (g *Guest) PowerOff() { g.process.Kill() }

// Reset reboots the guest without warning, with the same loss as [Guest.PowerOff].
func (g *Guest) Reset() { g.monitor.do("system_reset") }

// Pause stops the guest together with its clocks.
func (g *Guest) Pause() { g.monitor.do("stop") }

// Resume ends [Guest.Pause].
func (g *Guest) Resume() { g.monitor.do("cont") }

// Snapshot saves the guest's memory and disks.
func (g *Guest) Snapshot() { g.monitor.do("savevm saved") }

// Revert continues from the last [Guest.Snapshot].
func (g *Guest) Revert() { g.monitor.do("loadvm saved") }

// Migrate moves the running guest to a new process of QEMU.
func (g *Guest) Migrate() {
	source := *g
	channel := "unix:" + g.path(g.tap+"-migration")
	g.launch("-incoming", channel)
	source.monitor.do("migrate -d " + channel)
	Await(g.net.t, func() error {
		if !strings.Contains(g.monitor.ask("info status"), "running") {
			return fmt.Errorf("%s has not moved: %s", g.Name, source.monitor.ask("info migrate"))
		}
		return nil
	})
	source.PowerOff()
}
