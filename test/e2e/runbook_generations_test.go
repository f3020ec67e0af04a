//go:build e2e

package e2e

import (
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

var generationRunbooks = []runbook{
	{"rehearsal", in(casesPage, "Rehearse a restore"), rehearse("")},
	{"rehearsal-of-shards", in(casesPage, "Rehearse a restore"), rehearse(" --shards 3")},
	{"generations", in(casesPage, "Undo a restore", "Delete a generation"), loseTwice},
	{"single-node-serves", nil, restoreBesideSingleNode},
}

// rehearse restores an encrypted archive beside its cluster, which has further flags of init.
func rehearse(flags string) func(*site) {
	return func(s *site) {
		if flags != "" {
			testenv.Long(s.t)
		}
		a := s.host("a")
		a.do("replctl init shop a=192.0.2.11 b=192.0.2.12 c=192.0.2.13 --encrypt-archive" +
			archiveFlag + flags)
		s.startFolders("abc")
		if flags == "" {
			a.untilOK("replctl switchover a")
		}
		for _, key := range keyOfEachShard {
			a.asApplication("SET "+key+" kept", "OK")
		}
		a.do("replctl backup create")
		page := s.section("Rehearse a restore")
		printed := a.find(a.do(page.next()), `(replctl restore .*?) +#`)
		a.find(printed, "^"+page.next()+" --key-file")

		// The spare machines get a copy of the archive, so that every change in it is theirs.
		for _, h := range s.each("abc") {
			cluster.Must(s.t, h.node.Signal(syscall.SIGSTOP))
		}
		copied := filepath.Join(s.t.TempDir(), "archive")
		run(s.t, "cp", "--archive", s.backup, copied)
		for _, h := range s.each("abc") {
			cluster.Must(s.t, h.node.Signal(syscall.SIGCONT))
		}
		s.cluster, s.backup = "drill", copied
		before := s.archiveDates()
		p := s.startFolders("pqr")
		p.do(printed)
		p.readKeys()
		for _, h := range s.each("pqr") {
			h.do("systemctl stop repld")
		}
		if after := s.archiveDates(); after != before {
			s.t.Errorf("the rehearsal has changed the archive from\n%s\nto\n%s", before, after)
		}
		a.expect(printed, 5) // typed on the wrong machine
		a.asApplication("EXISTS {b}later", "0")
		a.readKeys()
	}
}

// startFolders starts the nodes a, b and c on three machines, and returns the first.
func (s *site) startFolders(machines string) *host {
	hosts := s.each(machines)
	for i, node := range []string{"a", "b", "c"} {
		hosts[i].install(node)
	}
	s.launch(machines)
	hosts[0].do("replctl wait --nodes --timeout 2m")
	return hosts[0]
}

// archiveDates lists the files and folders of the archive. The date of a folder also shows a file
// that was written and removed.
func (s *site) archiveDates() string {
	var lines []string
	cluster.Must(s.t, filepath.Walk(s.backup, func(path string, i fs.FileInfo, err error) error {
		if err == nil {
			lines = append(lines, path+" "+i.ModTime().String())
		}
		return err
	}))
	return strings.Join(lines, "\n")
}

// R26: a generation without a backup restores its own writes, and those that it took from a
// survivor.
func loseTwice(s *site) {
	testenv.Long(s.t)
	a, _ := s.start("abc", "archive: {interval: 1h}")
	a.do("replctl backup create")
	first := time.Now().UTC().Format(time.RFC3339Nano)
	a.redis("SET unarchived 1", "OK")
	survived := time.Now().UTC().Format(time.RFC3339Nano)
	a.awaitRedundancy() // c may have acknowledged the write, but b is the survivor
	kill(s.each("abc")...)
	s.replaceDisks("ac")
	for _, h := range s.each("abc") {
		h.configure(quickArchive)
	}
	s.startStopped()
	a.do("replctl restore --in-place --latest")
	a.redis("SET later 1", "OK")
	a.awaitArchive()
	run(s.t, "rm", "-r", s.backup+"/shop/default/generations/2/backups")

	for target, keys := range map[string]string{
		"--to-time " + first: "1 key,", "--to-time " + survived: "2 keys,", "--latest": "3 keys,",
	} {
		a.find(a.do("replctl restore /tmp/look --as look --force "+target), keys)
	}
	a.find(a.do("replctl restore --in-place --plan --to-time "+first), "with 2 writes of clients")
	a.do("replctl backup check")
	a.find(a.do(s.section("Undo a restore").next()), `(?m)^2 +\S+ +1 .* current$`)
	page := s.section("Delete a generation")
	plan := page.next()
	a.do(a.find(a.expect(plan, 5), "replctl backup create"))
	a.do(plan)
	a.doRest(page)
	a.find(a.expect("replctl restore /tmp/gone --as look --to-time "+first, 1), "has been deleted")
	a.do("replctl backup check")
	a.finish()
}

// R31: the archive of a node without peers is taken over without consent only on its own machine.
func restoreBesideSingleNode(s *site) {
	testenv.Long(s.t)
	const restore = "replctl restore --in-place --latest"
	a, _ := s.start("a", quickArchive)
	a.awaitArchive()
	a.do("replctl init shop a=192.0.2.21 --from shop --dir other")
	s.cluster = "other"
	p := s.host("p")
	p.install("a")
	p.startService()
	p.find(p.expect(restore, 5), "--take-over")

	kill(a, p)
	s.cluster = "shop"
	s.replaceDisks("a")
	a.startService()
	a.do(restore)
	a.mustServe()
}
