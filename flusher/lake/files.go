package lake

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Root is the path of all files in a path-style S3 request. Its first element is the bucket.
const Root = "/iceberg/files"

// Folder returns the path to which the names of a table's files are relative.
func Folder(t log.TableID) string { return fmt.Sprintf("%s/%d/", Root, t) }

// dataName hides the path of a data file, whose shard may contain characters that readers escape in
// different ways.
func dataName(f *manifest.SnapshotFile) string {
	return fmt.Sprintf("data/%.16x.parquet", sha256.Sum256([]byte(f.Path)))
}

// metadataPrefix begins the names of the files that are derived for a snapshot.
func metadataPrefix(s *manifest.Snapshot) string {
	return fmt.Sprintf("metadata/%05d-%d", s.ID, s.Created)
}

const metadataSuffix = ".metadata.json"

// snapshotList holds the snapshots of a table that can be read with one version of its schema.
type snapshotList struct {
	schema   uint32
	end      log.Offset // of system.lake_snapshots
	readable []*manifest.Snapshot
	data     map[string]*manifest.SnapshotFile // by dataName
}

func (l *snapshotList) size() int {
	const entryBytes = 256
	n := 1 + len(l.data)
	for _, s := range l.readable {
		n += 1 + len(s.Files)
	}
	return n * entryBytes
}

func (l *snapshotList) last() *manifest.Snapshot {
	if len(l.readable) == 0 {
		return nil
	}
	return l.readable[len(l.readable)-1]
}

func (p *Publisher) listSnapshots(t *catalog.Table) (*snapshotList, error) {
	return manifest.InView(p.options.State, func(v *materializer.View) (*snapshotList, error) {
		group := v.Catalog().GroupOf(log.Partition{Table: t.ID})
		end, err := v.End(log.Partition{Table: catalog.SystemLakeSnapshots, ID: log.PartitionID(group - 1)})
		if l, ok := p.snapshots.get(t.ID); err != nil || ok && l.end == end && l.schema == t.Schema().Version {
			return l, err
		}
		all, err := manifest.Snapshots(v, t.ID)
		if err != nil {
			return nil, err
		}
		l := &snapshotList{schema: t.Schema().Version, end: end, data: map[string]*manifest.SnapshotFile{}}
		l.readable = slices.DeleteFunc(all, func(s *manifest.Snapshot) bool { return !isReadable(t, s) })
		for _, s := range l.readable {
			for i := range s.Files {
				if f := &s.Files[i]; f.Deleted < f.Rows {
					l.data[dataName(f)] = f
				}
			}
		}
		p.snapshots.put(t.ID, l)
		return l, nil
	})
}

// Open opens a file of t by its name below Folder. A name always has the same content. The error is a
// *problem.Error NotFound unless a readable snapshot has the file.
func (p *Publisher) Open(ctx context.Context, t *catalog.Table, name string) (objstore.Reader, error) {
	list, err := p.listSnapshots(t)
	if err != nil {
		return nil, err
	}
	l, name := p.splitName(name)
	if f := list.data[name]; f != nil {
		return p.openData(ctx, f)
	}
	if name == metadataPrefix(unflushed(t))+metadataSuffix {
		return openJSON(newMetadata(l, t, nil))
	}
	for i, s := range list.readable {
		suffix, ok := strings.CutPrefix(name, metadataPrefix(s))
		if !ok {
			continue
		}
		if suffix == metadataSuffix { // without the other snapshots, which expire
			return openJSON(newMetadata(l, t, list.readable[i:i+1]))
		}
		if files, err := p.renderingOf(ctx, l, t, s); err != nil || files[suffix] != nil {
			return memoryFile{bytes.NewReader(files[suffix])}, err
		}
	}
	return nil, errNoFile(t)
}

func errNoFile(t *catalog.Table) error {
	return problem.New(problem.NotFound, "no snapshot of %s has this file", t.QualifiedName()).WithHint("load the table again")
}

func (p *Publisher) openData(ctx context.Context, f *manifest.SnapshotFile) (objstore.Reader, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	return p.options.Open(ctx, manifest.File{Path: f.Path, Bytes: f.Bytes, Checksum: f.Checksum})
}

type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() error { return nil }

func openJSON(m *Metadata) (objstore.Reader, error) {
	content, err := json.Marshal(m)
	return memoryFile{bytes.NewReader(content)}, err
}

type snapshotKey struct {
	layout      layout
	table       log.TableID
	id, created int64
}

func (p *Publisher) renderingOf(ctx context.Context, l layout, t *catalog.Table, s *manifest.Snapshot) (rendering, error) {
	if r, ok := p.rendered.get(snapshotKey{l, t.ID, s.ID, s.Created}); ok {
		return r, nil
	}
	release, err := p.takeTurn(ctx, t.ID)
	if err != nil {
		return nil, err
	}
	defer release()
	return p.renderLocked(ctx, l, t, s)
}

// renderLocked is renderingOf for a caller that has the table's turn.
func (p *Publisher) renderLocked(ctx context.Context, l layout, t *catalog.Table, s *manifest.Snapshot) (rendering, error) {
	key := snapshotKey{l, t.ID, s.ID, s.Created}
	if r, ok := p.rendered.get(key); ok {
		return r, nil
	}
	removed, err := manifest.InView(p.options.State, func(v *materializer.View) (manifest.Offsets, error) { return manifest.ReadRemoved(v, t.ID) })
	if err != nil {
		return nil, err
	}
	files, err := p.examine(ctx, t, s, removed)
	if err != nil {
		return nil, err
	}
	// The counts differ if a purge, or expiry and compaction, have just removed rows of s.
	if slices.ContainsFunc(files, func(f examinedFile) bool { return int64(f.deleted.GetCardinality()) != f.Deleted }) {
		return nil, errNoFile(t)
	}
	r, err := render(l, s, t, files)
	if err == nil {
		p.rendered.put(key, r)
	}
	return r, err
}
