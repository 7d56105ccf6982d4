package log

import (
	"bufio"
	"bytes"
	"io"

	"kalamlog.dev/kalam/log/internal/segment"
)

// Run is a range of a partition's changes that is saved as one piece.
type Run struct {
	Partition Partition
	From, To  Offset // the offsets from From to To-1
	Bytes     int64  // about how much it takes, 0 if that is unknown
}

// Hold keeps every segment file on disk until release is called, which must happen once. Until then
// the changes that were kept at the time of the call can be read, even if retention removes them
// meanwhile.
func (l *Log) Hold() (release func()) {
	groups := l.groups()
	for _, g := range groups {
		g.replica.Cleaner.Hold()
	}
	return func() {
		for _, g := range groups {
			g.replica.Cleaner.Release()
		}
	}
}

// Runs splits the changes of p from offset from to to-1 at the ends of segments. It must be called
// between Hold and release.
func (l *Log) Runs(p Partition, from, to Offset) ([]Run, error) {
	if from >= to {
		return nil, nil
	}
	infos, err := l.Segments(p)
	if err != nil {
		return nil, err
	}
	var runs []Run
	for _, info := range infos {
		if from < info.End && info.End < to {
			runs = append(runs, Run{Partition: p, From: from, To: info.End, Bytes: info.Bytes})
			from = info.End
		}
	}
	return append(runs, Run{Partition: p, From: from, To: to}), nil
}

// SaveRun writes r as a partition of a snapshot stream: see FORMAT.md. It begins with the frame
// that holds r.From, and ends at r.To, which is the end of an entry. The same run always gives the
// same bytes. SaveRun must be called between Hold and release.
func (l *Log) SaveRun(w io.Writer, r Run, stop <-chan struct{}) error {
	out := bufio.NewWriterSize(w, segment.ScanChunk)
	if err := l.groups().of(r.Partition).store.Save(out, segment.Range{Partition: r.Partition, Start: r.From, End: r.To}, stop); err != nil {
		return err
	}
	return out.Flush()
}

// SnapshotStream returns the stream that a restore reads: runs, each as SaveRun wrote it, those of
// a partition in order, then the Fold's stream.
func SnapshotStream(runs, fold io.Reader) io.Reader {
	return io.MultiReader(bytes.NewReader([]byte{segment.SnapshotVersion}), runs, bytes.NewReader([]byte{0}), fold)
}
