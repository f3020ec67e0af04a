package redisdir

import "testing"

// content identifies what a file of Redis holds. Each value above noKeys is another set of keys.
type content int8

const (
	absent content = iota
	noKeys
	lastContent = noKeys + 2
)

// The indexes of the two files.
const (
	snapshotFile = iota
	aofFile
)

// world is a directory and a configuration, with the history that the directory does not show.
type world struct {
	files      [2]content
	aofIsNewer bool
	selected   int
	replicated bool

	data, marked, recorded bool
	record                 [2]content
	source                 int

	base       content // what the node's data began with
	owesWrites bool    // it has served imported data, and nobody has given that up
}

func (w world) verdict() verdict {
	own, other := w.files[w.selected], w.files[1-w.selected]
	f := facts{
		anyFile: w.files != [2]content{}, selected: own != absent, other: other != absent,
		newerAOF:   w.selected == snapshotFile && other != absent && w.aofIsNewer,
		hidesKeys:  own == noKeys && other > noKeys,
		replicated: w.replicated, hasData: w.data, marked: w.marked, recorded: w.recorded,
		importedElse: w.source != w.selected,
	}
	for i, c := range w.files {
		f.changed = f.changed || (c != absent && c != w.record[i])
	}
	return decide(f)
}

// start goes up to the commit of an import, where it may crash, or else serves.
func (w *world) start() {
	switch w.verdict() {
	case importSelected:
		w.data, w.recorded = true, true
		w.record = w.files
		w.source = w.selected
		w.base = w.files[w.selected]
	case serve:
		w.data = true
		w.marked = w.marked || w.base != absent
		w.owesWrites = w.base != absent
	default:
	}
}

func (w *world) loseData() {
	w.data, w.recorded = false, false
	w.record = [2]content{}
	w.base = absent
}

func (w *world) giveUpData() {
	w.loseData()
	w.marked, w.owesWrites = false, false
}

func (w *world) moveFilesAway()    { w.files = [2]content{} }
func (w *world) moveOtherAway()    { w.files[1-w.selected] = absent }
func (w *world) selectOther()      { w.selected = 1 - w.selected }
func (w *world) toggleReplicated() { w.replicated = !w.replicated }
func (w *world) damageRecord()     { w.recorded = false }
func (w *world) copyWithoutTimes() { w.aofIsNewer = !w.aofIsNewer }

func (w *world) keepOnlyOther() {
	w.selectOther()
	w.moveOtherAway()
}

type event = func(*world)

func allEvents() []event {
	events := []event{
		(*world).start, (*world).loseData, (*world).giveUpData, (*world).moveOtherAway,
		(*world).selectOther, (*world).toggleReplicated, (*world).damageRecord,
		(*world).copyWithoutTimes,
	}
	for c := noKeys; c <= lastContent; c++ {
		events = append(events, func(w *world) { // Redis runs
			w.files[w.selected] = c
			w.aofIsNewer = w.selected == aofFile
		})
	}
	return events
}

// remedies has what the message of each refusal advises.
var remedies = map[verdict][]event{
	refuseUnrecorded:   {(*world).moveFilesAway, (*world).giveUpData},
	refuseChanged:      {(*world).moveFilesAway, (*world).giveUpData},
	refuseImportedElse: {(*world).moveFilesAway, (*world).giveUpData},
	refuseDataMissing:  {(*world).giveUpData},
	refuseReplicated:   {(*world).moveFilesAway, (*world).toggleReplicated},
	refuseOnlyOther:    {(*world).moveFilesAway, (*world).selectOther},
	refuseNewerAOF:     {(*world).moveFilesAway, (*world).selectOther, (*world).moveOtherAway},
	refuseHiddenKeys:   {(*world).moveOtherAway, (*world).keepOnlyOther},
	importSelected:     {(*world).start},
}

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

// violation says what is wrong with a start in w, or returns "".
func (w world) violation() string {
	v := w.verdict()
	own, other := w.files[w.selected], w.files[1-w.selected]
	switch {
	case (v == serve || v == importSelected) && w.owesWrites && !w.data:
		return "acknowledged writes are dropped without consent"
	case v == serve && own != absent && own != w.base:
		return "the node lacks what Redis would load"
	case v == serve && other != absent && other != w.record[1-w.selected]:
		return "the node serves beside a file that it has never seen"
	case v == serve && w.base <= noKeys && max(own, other) > noKeys:
		return "the node began empty beside a file with keys"
	case v == importSelected && (w.data || w.replicated):
		return "an import may replace newer data"
	case !w.servesWithin(5):
		return "the advice leads nowhere"
	}
	return ""
}

// TestEveryHistory explores all orders of runs of Redis and the node, crashes, losses and mistakes.
func TestEveryHistory(t *testing.T) {
	events := allEvents()
	seen := map[world]bool{{}: true}
	reached := map[verdict]bool{}
	for queue := []world{{}}; len(queue) > 0; queue = queue[1:] {
		w := queue[0]
		reached[w.verdict()] = true
		if problem := w.violation(); problem != "" {
			t.Fatalf("%s: verdict %d in %+v", problem, w.verdict(), w)
		}
		for _, happen := range events {
			next := w
			happen(&next)
			if !seen[next] {
				seen[next] = true
				queue = append(queue, next)
			}
		}
	}
	for v := range remedies {
		if !reached[v] {
			t.Errorf("no history ends in verdict %d", v)
		}
	}
	t.Logf("%d states", len(seen))
}
