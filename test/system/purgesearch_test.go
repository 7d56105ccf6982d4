package system

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/parquet-go/parquet-go"
)

// filesWith returns the files below dir that hold a random marker, as stored or after decoding. It
// looks for each half, because a block header or a truncated bound may divide the marker.
func filesWith(t *testing.T, dir, marker string) (names []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var raw []byte
		if err == nil && !d.IsDir() && d.Name() != "BALLAST" {
			raw, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		switch filepath.Ext(path) {
		case ".parquet":
			raw = append(decodeParquet(t, raw), raw...)
		case ".sst":
			raw = append(decodeTableFile(t, raw), raw...)
		}
		if half := len(marker) / 2; bytes.Contains(raw, []byte(marker[:half])) || bytes.Contains(raw, []byte(marker[half:])) {
			names = append(names, strings.TrimPrefix(path, dir))
		}
		return err
	}))
	return names
}

func decodeParquet(t *testing.T, raw []byte) (values []byte) {
	r, rows := parquet.NewReader(bytes.NewReader(raw)), make([]parquet.Row, 1)
	defer r.Close()
	for {
		n, err := r.ReadRows(rows)
		for _, row := range rows[:n] {
			for _, v := range row {
				values = v.AppendBytes(values)
			}
		}
		if errors.Is(err, io.EOF) {
			return values
		}
		must(t, err)
	}
}

// decodeTableFile returns all entries of a file of Pebble, including deleted and replaced ones.
func decodeTableFile(t *testing.T, raw []byte) (entries []byte) {
	if !bytes.HasSuffix(raw, []byte("\xf0\x9f\xaa\xb3")) { // it has no footer yet
		return nil
	}
	var o pebble.Options
	o.EnsureDefaults()
	r, err := sstable.NewMemReader(raw, o.MakeReaderOptions())
	must(t, err)
	defer r.Close()
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	must(t, err)
	for kv := it.First(); kv != nil; kv = it.Next() {
		value, _, err := kv.Value(nil)
		must(t, err)
		entries = append(append(entries, kv.K.UserKey...), value...)
	}
	must(t, it.Close())
	return entries
}
