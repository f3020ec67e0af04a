package main

import (
	"strings"
	"testing"
	"time"

	"repld/internal/archive"
	"repld/internal/inspect"
	"repld/internal/operate/admin"
	"repld/wal"
)

// backup check and verify fail until every group of the cluster has a backup.
func TestBackupCheckCoversAllGroups(t *testing.T) {
	url := "file://" + t.TempDir()
	open := func(cluster, name string) *archive.Archive {
		t.Helper()
		ar, err := archive.Open(t.Context(), archive.Options{URL: url, Cluster: cluster, Group: name, Create: true})
		if err != nil {
			t.Fatal(err)
		}
		return ar
	}
	open("shop-2", "default") // another cluster, which never gets a backup
	for _, step := range []struct {
		backUp *archive.Archive
		want   int
	}{{open("shop", "default"), exitDifference}, {open("shop", "orders"), exitOK}} {
		src := archive.BackupSource{Position: wal.Position{Epoch: 1, LSN: 4, Hash: 4}}
		if _, err := step.backUp.CreateBackup(t.Context(), src, nil); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"backup", "check", "--from", url, "--of", "shop"}, {"verify", url, "--of", "shop"}} {
			if out, said, code := replctl(t, args...); code != step.want || !strings.Contains(out, "orders") {
				t.Errorf("%v: exit %d, want %d\n%s%s", args, code, step.want, out, said)
			}
		}
	}
}

// An archive that is consistent in itself fails the check if the cluster has moved on without it.
func TestBackupCheckComparesWithCluster(t *testing.T) {
	end := wal.Position{Epoch: 2, LSN: 100}
	for _, tc := range []struct {
		epoch    wal.Epoch
		status   admin.ArchiveStatus
		problems int
	}{
		{2, admin.ArchiveStatus{Archived: end}, 0},
		{2, admin.ArchiveStatus{Archived: wal.Position{Epoch: 1, LSN: 90}}, 0},
		{2, admin.ArchiveStatus{Archived: wal.Position{Epoch: 3, LSN: 10}}, 1},
		{1, admin.ArchiveStatus{Archived: wal.Position{Epoch: 1, LSN: 90}}, 1},
		{2, admin.ArchiveStatus{Error: "another history"}, 1},
	} {
		g := inspect.BackupCheck{CheckReport: archive.CheckReport{To: end}}
		tc.status.Archives = true
		g.CompareWithCluster(admin.ClusterStatus{Nodes: []admin.NodeStatus{{Node: "a", Epoch: tc.epoch, Archive: &tc.status}}})
		if len(g.Problems) != tc.problems {
			t.Errorf("%+v: problems %q, want %d", tc.status, g.Problems, tc.problems)
		}
	}
}

func TestBackupCheckPrintsThePeriod(t *testing.T) {
	url := "file://" + t.TempDir()
	ar, err := archive.Open(t.Context(), archive.Options{URL: url, Cluster: "shop", Group: "default", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	src := archive.BackupSource{
		Position: wal.Position{Epoch: 1, LSN: 4, Hash: 4},
		Written:  time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC),
	}
	if _, err := ar.CreateBackup(t.Context(), src, nil); err != nil {
		t.Fatal(err)
	}
	o := wal.FrameOptions{Epoch: 1, Codec: wal.CodecNone, Time: src.Written.Add(time.Hour)}
	frame, err := wal.EncodeFrame(src.Position, o, []wal.Record{{Kind: wal.KindEffects, Payload: []byte("x")}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ar.PutFrames(t.Context(), []*wal.Frame{frame}); err != nil {
		t.Fatal(err)
	}
	out, said, _ := replctl(t, "backup", "check", "--from", url, "--of", "shop")
	if !strings.Contains(out, "from 2026-01-02T03:00:00Z to the last archived record at 2026-01-02T04:00:00Z") {
		t.Error(out, said)
	}
}

func TestBackupCheckPrintsThePointsBeforeAGap(t *testing.T) {
	var g groupCheck
	g.From.LSN, g.To.LSN = 2, 4
	g.Problems = []string{"gap in the archived log"}
	if text := backupCheckText(g); !strings.Contains(text, "LSN 2 to LSN 4 can be read") {
		t.Error(text)
	}
}
