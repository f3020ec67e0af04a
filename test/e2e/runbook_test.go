//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"
)

// runbook types procedures of the manual. It must type every command in the blocks of its sections.
// It replaces only names, paths, and values that an earlier command has printed.
type runbook struct {
	name     string
	sections []string // as "page.md#Heading"
	run      func(*site)
}

func in(page string, titles ...string) (names []string) {
	for _, title := range titles {
		names = append(names, page+"#"+title)
	}
	return names
}

var runbookPages = []string{
	"restore.md", "archive.md", "log-shipping.md",
	"emergency.md", "promote.md", "backup-and-restore.md", "time-travel.md", "members.md", "repair.md",
	"cluster-mode.md", "reshard.md", reshardReference, salvageReference, rulesReference,
	maintenancePage, "latency.md",
}

var (
	plainRunbooks = slices.Concat(promotionRunbooks, archiveRunbooks, memberRunbooks, repairRunbooks,
		routineRunbooks)
	// largeRunbooks mostly run several groups, or two clusters.
	largeRunbooks = slices.Concat(restoreRunbooks, generationRunbooks, shardRunbooks, reshardRunbooks)
)

// untypedSections gives the reason for each section that names a command, but is not typed.
var untypedSections = map[string]string{
	"backup-and-restore.md#Backup and restore":        "introduces the page",
	"emergency.md#Data was deleted or overwritten":    "links to the procedures",
	"archive.md#A mounted directory":                  "TestUnmountedArchiveIsNotBegunAgain runs both remedies",
	"archive.md#Monitor archiving":                    "describes lines of the status",
	"archive.md#Azure Blob Storage":                   "needs the emulator; the tests of make test-azure use it",
	"members.md#Add, replace and remove nodes":        "introduces the page",
	salvageReference + "#Salvage":                     "introduces the page",
	salvageReference + "#How long salvage works":      "describes a line of the status",
	salvageReference + "#Writes wait for the salvage": "TestWritesWaitForEachRollback types both commands",
	salvageReference + "#Resolve a conflict":          "undo-flush types the command from the guide",
}

// TestRunbooks follows each runbook on a site of its own. They mostly wait, so more of them run at
// once than there are processors.
// Rule: R26.
func TestRunbooks(t *testing.T) {
	image := makeImage(t)
	followAll(t, image, 5, plainRunbooks)
	followAll(t, image, 2, largeRunbooks)
}

func followAll(t *testing.T, image string, atOnce int, all []runbook) {
	var running errgroup.Group
	running.SetLimit(atOnce)
	for _, r := range all {
		running.Go(func() error {
			t.Run(r.name, func(t *testing.T) { r.follow(t, image) })
			return nil
		})
	}
	_ = running.Wait() // the subtests report
}

func (r runbook) follow(t *testing.T, image string) {
	s := newSite(t, image)
	for _, name := range r.sections {
		page, _, _ := strings.Cut(name, "#")
		s.sections = append(s.sections, slices.DeleteFunc(sections(t, page), func(x *section) bool { return x.name != name })...)
	}
	r.run(s)
	for _, x := range s.sections {
		if len(x.lines) > 0 {
			t.Errorf("%s: not typed: %q", x.name, x.lines)
		}
	}
}

// TestRunbooksAreCovered fails if a procedure is neither typed nor listed with a reason.
func TestRunbooksAreCovered(t *testing.T) {
	listed := map[string]bool{}
	for name := range untypedSections {
		listed[name] = true
	}
	for _, r := range slices.Concat(plainRunbooks, largeRunbooks) {
		for _, name := range r.sections {
			listed[name] = true
		}
	}
	for _, page := range runbookPages {
		for _, s := range sections(t, page) {
			if s.isProcedure() && !listed[s.name] {
				t.Errorf("no runbook types %s; add one, or give the reason in untypedSections", s.name)
			}
		}
	}
	for name := range listed {
		page, _, _ := strings.Cut(name, "#")
		if !slices.ContainsFunc(sections(t, page), func(s *section) bool { return s.name == name }) {
			t.Errorf("the manual has no section %s", name)
		}
	}
}
