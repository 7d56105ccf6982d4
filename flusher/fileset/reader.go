package fileset

import (
	"bytes"
	"container/heap"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// Row is a row of a data file.
type Row struct {
	datafile.Row
	File   *manifest.File
	Schema *row.Schema
}

// Reader reads the rows of data files, and verifies their checksums. It is not safe for concurrent use.
type Reader struct {
	store   objstore.Store
	skip    func(log.PartitionID, log.Offset) bool
	checked map[string]bool // files whose checksum was compared
}

// NewReader returns a Reader. skip may be nil; see datafile.Reader.Skip.
func NewReader(s objstore.Store, skip func(log.PartitionID, log.Offset) bool) *Reader {
	return &Reader{store: s, skip: skip, checked: map[string]bool{}}
}

// SkipValues makes a Reader return only the metadata of rows.
func SkipValues(log.PartitionID, log.Offset) bool { return true }

// open opens a data file, after comparing its checksum the first time.
func (r *Reader) open(f *manifest.File) (objstore.Reader, error) {
	o, err := r.store.Open(f.Path)
	if err != nil {
		return nil, err
	}
	if r.checked[f.Path] {
		return o, nil
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, io.NewSectionReader(o, 0, o.Size())); err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path, errors.Join(err, o.Close()))
	}
	if !bytes.Equal(sum.Sum(nil), f.Checksum) {
		objstore.Distrust(o)
		damaged := problem.New(problem.Internal, "%s is damaged: its checksum is not the manifest's", f.Path).WithHint(manifest.RepairHint)
		return nil, errors.Join(damaged, o.Close())
	}
	r.checked[f.Path] = true
	return o, nil
}

// Rows yields the rows that runs have of a partition in offset order, including removed ones.
func (r *Reader) Rows(t *catalog.Table, runs []manifest.Run, p log.PartitionID) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for _, run := range runs {
			more, err := r.merge(t, run.Files, p, yield)
			if err != nil {
				yield(Row{}, err)
			}
			if !more {
				return
			}
		}
	}
}

// merge yields the rows of files by offset and reports whether to go on.
func (r *Reader) merge(t *catalog.Table, files []manifest.File, p log.PartitionID, yield func(Row, error) bool) (bool, error) {
	var h mergeHeap
	defer func() {
		for _, s := range h {
			s.stop()
		}
	}()
	for i := range files {
		if _, ok := files[i].Offsets[p]; !ok {
			continue
		}
		s, err := r.source(t, &files[i], p)
		if err == nil {
			h = append(h, s)
			err = s.advance()
		}
		if err != nil {
			return false, err
		}
	}
	h = slices.DeleteFunc(h, func(s *mergeSource) bool {
		if s.ended {
			s.stop()
		}
		return s.ended
	})
	heap.Init(&h)
	for len(h) > 0 {
		s := h[0]
		if !yield(s.row, nil) {
			return false, nil
		}
		if err := s.advance(); err != nil {
			return false, err
		}
		if s.ended {
			s.stop()
			heap.Pop(&h)
		} else {
			heap.Fix(&h, 0)
		}
	}
	return true, nil
}

// mergeSource is the rows of one file.
type mergeSource struct {
	row    Row
	ended  bool
	object objstore.Reader
	next   func() (datafile.Row, error, bool)
	halt   func()
}

func (r *Reader) source(t *catalog.Table, f *manifest.File, p log.PartitionID) (*mergeSource, error) {
	schema := t.SchemaAt(f.Schema)
	if schema == nil {
		return nil, fmt.Errorf("%s has the unknown schema version %d", f.Path, f.Schema)
	}
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		return nil, err
	}
	object, err := r.open(f)
	if err != nil {
		return nil, err
	}
	reader, err := datafile.NewReader(layout, object, object.Size())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, errors.Join(err, object.Close()))
	}
	reader.Skip = r.skip
	s := &mergeSource{row: Row{File: f, Schema: datafile.Nullable(schema)}, object: object}
	s.next, s.halt = iter.Pull2(reader.Rows(p))
	return s, nil
}

func (s *mergeSource) advance() error {
	row, err, ok := s.next()
	if !ok {
		s.ended = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.row.File.Path, err)
	}
	s.row.Row = row
	return nil
}

func (s *mergeSource) stop() {
	s.halt()
	_ = s.object.Close() // only read
}

// mergeHeap has the source with the lowest offset first.
type mergeHeap []*mergeSource

func (h mergeHeap) Len() int           { return len(h) }
func (h mergeHeap) Less(i, j int) bool { return h[i].row.Offset < h[j].row.Offset }
func (h mergeHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *mergeHeap) Push(x any)        { *h = append(*h, x.(*mergeSource)) } //nolint:forcetypeassert // only sources
func (h *mergeHeap) Pop() any {
	old := *h
	s := old[len(old)-1]
	*h = old[:len(old)-1]
	return s
}
