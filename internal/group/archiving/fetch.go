package archiving

import (
	"context"
	"errors"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/recovery"
	"repld/snapshot"
)

// copyOptions returns the options for a copy of a backup in a directory of the group. It needs the
// same space as a snapshot from the active.
func (o *Options) copyOptions(dir string, b archive.Backup) recovery.Options {
	margin := snapshot.SpaceNeeded(b.TotalSize(), 0) - b.TotalSize()
	return recovery.Options{FS: o.FS, Dir: o.Store.Path(dir), Leave: o.Headroom, Margin: margin, Logger: o.Logger}
}

// installDownload makes the backup in [datadir.Incoming] the state of this node.
func (o *Options) installDownload(b archive.Backup) error {
	m := snapshot.Manifest{
		Format: snapshot.Format, Cluster: o.Cluster, Group: o.Group, ID: b.ID, Position: b.Position,
		Created: b.Created,
	}
	for _, f := range b.Files {
		m.Files = append(m.Files, snapshot.File{Name: f.Name, Size: f.Size, Hash: f.Hash})
	}
	text, err := m.Encode()
	if err != nil {
		return err
	}
	dir := o.Store.Path(datadir.Incoming)
	if err := durable.ReplaceFile(o.FS, o.FS.PathJoin(dir, snapshot.ManifestName), text); err != nil {
		return err
	}
	return o.install(m, dir)
}

// install makes the complete state in dir that of this node. A restart finishes that once the
// directory is renamed.
func (o *Options) install(m snapshot.Manifest, dir string) error {
	staged := o.Store.Path(datadir.NewState)
	if err := o.FS.Rename(dir, staged); err != nil {
		return err
	}
	synced := durable.SyncDir(o.FS, o.FS.PathDir(staged))
	_ = durable.SyncDir(o.FS, o.FS.PathDir(dir)) // another one is deleted once it is empty
	return errors.Join(synced, o.Host.Install(m, staged, 0))
}

// openArchive opens this cluster's archive for reading. It does not create a missing archive.
func (o *Options) openArchive(ctx context.Context) (*archive.Archive, error) {
	return archive.Open(ctx, o.archiveOptions())
}

func (o *Options) archiveOptions() archive.Options {
	a := o.Archive
	return archive.Options{URL: a.URL, KeyFile: a.KeyFile, Cluster: o.Cluster, Group: o.Group, Rate: int64(a.Rate), Store: a.Store}
}

// warnOfBackup is the Warn function of [archive.BaseOptions].
func (o *Options) warnOfBackup(err error) { o.Logger.Warn("problem with a backup", "error", err) }

// Open opens the newest generation of the archive. It does not create a missing archive.
func (a *Archiver) Open(ctx context.Context) (*archive.Archive, error) {
	return a.o.openArchive(ctx)
}
