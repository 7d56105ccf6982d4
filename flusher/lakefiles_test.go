package flusher

import (
	"errors"
	"io"
	"strings"
	"testing"

	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// TestSnapshotFilesOnAnotherNode reads a manifest list from a publisher that has not derived it yet.
func TestSnapshotFilesOnAnotherNode(t *testing.T) {
	t.Parallel()
	r := newLakeRig(t, nil)
	var failure error
	first, other := r.publisher(func() error { return nil }), r.publisher(func() error { return failure })
	m, err := first.Load(t.Context(), r.people)
	if err != nil {
		t.Fatal(err)
	}
	prefix := strings.TrimSuffix(strings.TrimPrefix(m.Location, m.Prefix()), ".metadata.json")
	read := func(p *lake.Publisher, suffix string) (string, error) {
		f, err := p.Open(t.Context(), r.people, "test/"+prefix+suffix)
		if err != nil {
			return "", err
		}
		defer f.Close()
		content, err := io.ReadAll(io.NewSectionReader(f, 0, f.Size()))
		return string(content), err
	}
	const list = "-1-list.avro"
	want, err := read(first, list)
	if err != nil || want == "" {
		t.Fatalf("%d bytes, %v", len(want), err)
	}
	failure = io.ErrClosedPipe
	if _, err := read(other, list); !errors.Is(err, failure) {
		t.Errorf("without the data files: %v", err)
	}
	failure = nil
	if got, err := read(other, list); err != nil || got != want {
		t.Errorf("the files differ: %v", err)
	}
	if _, err := read(other, "-none.avro"); !problem.Is(err, problem.NotFound) {
		t.Errorf("an unknown file: %v", err)
	}
}

func TestSnapshotOfFilesOutsideTheStorage(t *testing.T) {
	t.Parallel()
	r := newLakeRig(t, nil)
	p, storage := r.publisher(func() error { return nil }), &catalog.Storage{ID: catalog.NewStorageID(), Name: "lake", Bucket: "b"}
	if _, _, err := p.InStorage(t.Context(), r.people, storage, ""); !errors.Is(err, lake.ErrElsewhere) {
		t.Errorf("with local files: %v", err)
	}
	empty := r.createNamed("empty")
	name, files, err := p.InStorage(t.Context(), empty, storage, "")
	if err != nil || len(files) != 2 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	if again, files, err := p.InStorage(t.Context(), empty, storage, name); err != nil || again != name || files != nil {
		t.Errorf("a known snapshot: %s, %d files, %v", again, len(files), err)
	}
}
