//go:build e2e

package migration

import (
	"os"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// allowSocketsOnlyIn uses Landlock on the thread of the test, and the processes that it starts.
func allowSocketsOnlyIn(t *testing.T, dir string) {
	const sockets, renames = unix.LANDLOCK_ACCESS_FS_MAKE_SOCK, unix.LANDLOCK_ACCESS_FS_REFER
	check := func(errno unix.Errno) {
		if errno != 0 {
			testenv.Missing(t, "landlock", "%v", errno)
		}
	}
	runtime.LockOSThread() // it ends with the test
	handled := uint64(sockets | renames)
	rules, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET,
		uintptr(unsafe.Pointer(&handled)), unsafe.Sizeof(handled), 0)
	check(errno)
	for path, access := range map[string]uint64{"/": renames, dir: sockets} {
		f, err := os.Open(path)
		cluster.Must(t, err)
		defer f.Close()
		rule := unix.LandlockPathBeneathAttr{Allowed_access: access, Parent_fd: int32(f.Fd())}
		_, _, errno = unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, rules,
			unix.LANDLOCK_RULE_PATH_BENEATH, uintptr(unsafe.Pointer(&rule)), 0, 0, 0)
		check(errno)
	}
	_, _, errno = unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, rules, 0, 0)
	check(errno)
	cluster.Must(t, unix.Close(int(rules)))
}

func TestVolumeWithoutSockets(t *testing.T) {
	s := newSite(t)
	replctl := cluster.Binary(t, "replctl")
	t.Run("restricted", func(t *testing.T) { // its thread could not unmount the site's namespaces
		s.t = t
		allowSocketsOnlyIn(t, "/dev/shm")
		p, _ := s.start(s.repld, "")
		p.Kill()
		p, _ = s.start(s.repld, "")
		s.shell("[ ! -e repld/admin.sock ]; " + replctl + " status; " +
			replctl + " --socket $PWD/repld/admin.sock status")
		s.stop(p)
	})
}

// forbidHardLinks uses seccomp on the thread of the test, and the processes that it starts.
func forbidHardLinks(t *testing.T, errno unix.Errno) {
	runtime.LockOSThread() // it ends with the test
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_LINKAT, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, failed := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER,
		uintptr(unsafe.Pointer(&program)))
	if failed != 0 {
		testenv.Missing(t, "seccomp", "%v", failed)
	}
}

func TestVolumeWithoutHardLinksIsRefused(t *testing.T) {
	s := newSite(t)
	s.shell("mkdir share disk")
	p, c := s.start("redis-server", "--dir share")
	runCommands(c, "SET a 1")
	s.stop(p)
	for _, errno := range []unix.Errno{unix.EOPNOTSUPP, unix.EPERM} {
		t.Run(errno.Error(), func(t *testing.T) {
			s := *s
			s.t = t
			forbidHardLinks(t, errno)
			s.requireRefusal("--dir share --print-config", "no hard links")
			s.requireRefusal("--dir share", "no hard links")
			s.requireRefusal("--dir disk", "no hard links") // there is nothing to import
			s.shell(`rm -rf member; mkdir member; cd member
				` + cluster.Binary(t, "replctl") + ` init redis a=127.0.0.1 b=127.0.0.2 \
					c=127.0.0.3 --redis-server
				REPLD_CONFIG=redis/b/repld.yml ` + s.repld + ` --print-config >out 2>&1
				grep "^warning: .*no hard links" out`)
			if files := s.shell("ls -A share"); files != "dump.rdb" {
				t.Errorf("the refusal leaves %q", files)
			}
		})
	}
	s.shell("cp -a share/. disk") // the advice
	_, c = s.start(s.repld, "--dir disk")
	cluster.Must(t, c.Get(t.Context(), "a").Err())
}
