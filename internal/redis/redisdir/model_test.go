package redisdir

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"repld/test/support/testenv"
	"repld/wal"
)

// servesWithin reports whether the node serves after so many steps, whichever advice is taken.
func (w world) servesWithin(steps int) bool {
	v := w.verdict()
	for _, remedy := range remedies[v] {
		next := w
		remedy(&next)
		if steps == 0 || !next.servesWithin(steps-1) {
			return false
		}
	}
	return v == serve || remedies[v] != nil
}

func (w world) servesAfterEverySave() bool {
	for steps := 1; steps <= saveSteps; steps++ {
		next := w
		if next.save(steps); next.verdict() != serve {
			return false
		}
	}
	for steps := 1; steps <= appendSteps; steps++ {
		next := w
		if next.appendChanges(steps); next.verdict() != serve {
			return false
		}
	}
	return true
}

// violation says what is wrong with a start in w, or returns "".
func (w world) violation() string {
	v := w.verdict()
	own, other := w.files[w.selected], w.files[1-w.selected]
	leftover := w.files == [2]content{noKeys} && (w.adopted || (w.replicated && !w.recorded))
	switch {
	case (v == serve || v == importSelected) && w.owesWrites && !w.data:
		return "acknowledged writes are dropped without consent"
	case v == serve && w.hasTail() && w.tail == byRedis:
		return "writes of a Redis are cut off or ignored"
	case v == serve && !w.servesAfterIdleRedis():
		return "a Redis that has written nothing causes a refusal"
	case v == serve && (w.hasTail() && w.tail == uncommitted) != (w.decide() == cutAndServe):
		return "an unfinished append stays, or a finished one is cut off"
	case v == serve && !w.servesAfterDamage():
		return "a damaged AOF keeps whole data from being served"
	case v == serve && (w.hasTail() && w.tail == garbage) != (w.decide() == replaceAndServe):
		return "a damaged AOF stays, or an intact one is replaced"
	case (v == serve || v == importSelected || v == importRequested) && w.hasStrayBase():
		return "a restored base is ignored"
	case (v == serve || (v == importRequested && !w.asksDump)) && w.hasNewBase():
		return "a restored base is ignored, or gets the commands of another"
	case w.lacksManifest() && (v == serve || (v == importSelected && (w.selected == aofFile || w.aofIsNewer))):
		return "restored parts are ignored"
	case w.loadsUnannounced():
		return "the advice ends with older data than the node has, and does not say so"
	case v == serve && w.lacksRecorded():
		return "the node serves keys whose file was deleted"
	case v == serve && w.mixed:
		return "a restored volume is ignored"
	case v == refuseMixedWithSave && !w.ofCopy:
		return "the advice loads a file from before the restore"
	case v == serve && own != absent && own != w.base && !w.chosen && !leftover:
		return "the node lacks what Redis would load"
	case v == serve && !(w.isOwn(snapshotFile) && w.isOwn(aofFile)) && !leftover:
		return "the node serves beside a file that it has never seen"
	case v == serve && w.base <= noKeys && max(own, other) > noKeys && !w.chosen:
		return "the node began empty beside a file with keys"
	case v == importSelected && (w.data || w.replicated):
		return "an import may replace newer data"
	case v == importSelected && w.renamed:
		return "a rename imports a stale snapshot"
	case v == importRequested && (w.replicated || !w.requested):
		return "a load splits a cluster, or lacks consent"
	case v == serve && w.requested:
		return "a request outlives a start"
	case v == serve && w.putBack && w.unsaved && w.files[snapshotFile] != absent && !leftover:
		return "a snapshot that was put back is ignored"
	case v == serve && w.torn && max(own, other) != absent && !leftover:
		return "the node lacks a part of its own save"
	case v == serve && !w.servesAfterEverySave():
		return "a save or an append causes a refusal"
	case !w.servesWithin(6):
		return "the advice leads nowhere"
	}
	return ""
}

// shown is all of a world that a refusal depends on.
type shown struct {
	facts
	lacksManifest, newBase bool
}

func (w world) shown() shown { return shown{w.facts(), w.lacksManifest(), w.hasNewBase()} }

// refusal returns the message of a start.
func (s shown) refusal() string {
	d := Dir{Path: "/nowhere", DumpName: "dump", AOFName: "log", AOFDirName: "aofs"}
	d.AppendOnly, d.Replicated = s.appendOnly, s.replicated
	v := survey{changedNames: []string{"a file"}, strayNames: []string{"aofs/x.base.rdb"}}
	if s.hasDump {
		v.files = append(v.files, file{Name: "dump"})
	}
	if s.hasAOF {
		v.files = append(v.files, file{Name: baseName}, file{Name: incrName})
	}
	if s.hasAOF && !s.lacksManifest {
		v.files = append(v.files, file{Name: manifest})
		v.listed = []string{baseName, incrName}
	}
	d.selectFile(&v)
	v.facts, v.keepsIncr = s.facts, s.newBase
	v.requests = []string{"log.load"}
	if s.requestsDump {
		v.requests, v.requestedName = []string{"dump.load"}, ""
		if s.hasDump {
			v.requestedName = "dump"
		}
	}
	_, err := d.judge(v)
	return fmt.Sprint(err)
}

// violation says what is wrong with the loads that the refusal prints, or returns "". Either file
// may be the newer one, because a copy can have any times.
func (s shown) violation() string {
	message := s.refusal()
	for line := range strings.Lines(message) {
		text, command, _ := strings.Cut(line, "run: ")
		_, givenUp, _ := strings.Cut(text, "gives up any newer data")
		loadsDump := strings.Contains(command, "dump.load")
		loadsAOF := strings.Contains(command, "log.load")
		prefersAOF := s.appendOnly || s.newerAOF || (s.aofDiffers && !s.dumpDiffers)
		// The operator has chosen the snapshot, or the refusal is about it.
		aboutDump := s.requestsDump || (s.dumpDiffers && !s.aofDiffers) || s.mixed || s.importedElse
		switch {
		case !loadsDump && !loadsAOF:
		case (loadsDump && !s.hasDump) || (loadsAOF && (!s.hasAOF || s.lacksManifest)):
			return "the advice loads a file that is missing: " + message
		case !strings.Contains(givenUp, "the node"),
			loadsDump && s.hasAOF && !strings.Contains(givenUp, "aofs"),
			loadsAOF && s.hasDump && !strings.Contains(givenUp, "dump"):
			return "the advice does not name what it gives up: " + message
		case loadsDump && s.hasAOF && prefersAOF && !aboutDump:
			return "the advice prefers the snapshot to a newer AOF: " + message
		case loadsAOF && s.dumpDiffers && !s.aofDiffers && !s.requested && !s.strayBase && !s.mixed:
			return "the advice ignores a restored snapshot: " + message
		}
	}
	return ""
}

// TestEveryHistory explores all orders of runs of Redis and the node, saves, appends, crashes,
// losses, restores and mistakes.
func TestEveryHistory(t *testing.T) {
	events := allEvents()
	seen := map[world]bool{{}: true}
	reached := map[verdict]bool{}
	printed := map[shown]bool{}
	for queue := []world{{}}; len(queue) > 0; queue = queue[1:] {
		w := queue[0]
		// Only the remedies lead on from a mix, a rename, a partial restore or a mistaken request,
		// so those are not queued.
		for i, unpack := range []event{
			(*world).unpackAfresh, (*world).unpackWithoutSave, (*world).unpackWithSave,
			(*world).renameSnapshot, (*world).restoreUnderOtherName, (*world).restoreOnlyBase,
			(*world).restoreWithoutManifest, (*world).requestOther, (*world).forgetRequest,
		} {
			restored := w
			if unpack(&restored); i > 0 && restored == w {
				continue // the first changes nothing either
			}
			reached[restored.decide()] = true
			problem := restored.violation()
			if s := restored.shown(); problem == "" && !printed[s] {
				printed[s] = true
				problem = s.violation()
			}
			if problem != "" {
				t.Fatalf("%s: verdict %d in %+v", problem, restored.verdict(), restored)
			}
		}
		for _, happen := range events {
			next := w
			happen(&next)
			if !next.hasTail() {
				next.tail = noTail
			}
			if !seen[next] {
				seen[next] = true
				queue = append(queue, next)
			}
		}
	}
	for _, v := range append(slices.Collect(maps.Keys(remedies)), cutAndServe, replaceAndServe) {
		if !reached[v] {
			t.Errorf("no history ends in verdict %d", v)
		}
	}
	t.Logf("%d states, %d messages", len(seen), len(printed))
}

// besideRedis is a directory on disk that a node and a Redis use in turns.
type besideRedis struct {
	fixture
	end wal.LSN
}

func (b *besideRedis) redis8Runs() {
	b.write(manifest, strings.TrimSpace(b.read(manifest))+" endoffset 0\n")
}

func (b *besideRedis) nodeIdles() {
	files := b.serve(b.end)
	if saved := files.Saved(); saved.LSN != b.end || saved.AOFAt.LSN != b.end || files.Room().Bytes == 0 {
		b.t.Fatalf("a small write would rewrite the AOF: %+v", saved)
	}
	b.must(files.Stamp())
}

func (b *besideRedis) nodeAppends() {
	b.end++
	files := b.serve(b.end)
	b.must(files.Append(commands(setCommand), b.end))
	b.must(files.RecordAOF(wal.Position{LSN: b.end}))
}

func (b *besideRedis) nodeSaves() {
	b.end++
	files := b.serve(b.end)
	b.must(files.Save(continued, export(baseText, b.end)))
	b.must(files.RecordAOF(wal.Position{LSN: b.end}))
}

// TestEveryHistoryBesideRedis ends each history with a write of Redis. The start is then refused,
// and its advice loads that write.
func TestEveryHistoryBesideRedis(t *testing.T) {
	events := []func(*besideRedis){
		(*besideRedis).redis8Runs, (*besideRedis).nodeIdles,
		(*besideRedis).nodeAppends, (*besideRedis).nodeSaves,
	}
	var explore func(b besideRedis, steps int)
	explore = func(b besideRedis, steps int) {
		for _, happen := range events {
			if steps == 0 {
				break
			}
			next := b
			next.fixture = b.copy()
			happen(&next)
			explore(next, steps-1)
		}
		b.nodeIdles()
		listed, _ := b.readListed()
		b.write(listed[1], b.read(listed[1])+setCommand)
		want := b.readAOF()
		b.followAdvice(b.end, "has changed", manifest)
		if got := b.readAOF(); got != want {
			t.Fatalf("the load has %q, want %q", got, want)
		}
	}
	f, _ := withBase(t)
	explore(besideRedis{fixture: f, end: 5}, testenv.Size(2, 3))
}
