package scratch

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// run reads one sorted run. Only the key of its next record is in memory, because values can be large.
type run struct {
	*bufio.Reader
	number    int
	key       []byte
	valueSize uint64
}

// runs is sorted by the next records.
type runs []*run

func compareRuns(a, b *run) int { return cmp.Or(bytes.Compare(a.key, b.key), a.number-b.number) }

func (r *run) read(dst []byte, n uint64) ([]byte, error) {
	dst = slices.Grow(dst[:0], int(n))[:n]
	_, err := io.ReadFull(r, dst)
	return dst, err
}

// advance reads the next key of the first run, and moves the run to its place or removes it.
func (all runs) advance() (runs, error) {
	r := all[0]
	keySize, err := binary.ReadUvarint(r)
	if errors.Is(err, io.EOF) {
		return all[1:], nil
	}
	if err == nil {
		r.valueSize, err = binary.ReadUvarint(r)
	}
	if err == nil {
		r.key, err = r.read(r.key, keySize)
	}
	if len(all) > 1 && compareRuns(r, all[1]) > 0 {
		place, _ := slices.BinarySearchFunc(all[1:], r, compareRuns)
		copy(all, all[1:place+1])
		all[place] = r
	}
	return all, err
}

// openRuns returns the runs of the file and one for the records in memory, so reading needs no disk space.
func (s *Spool) openRuns() (all runs, err error) {
	var sources []io.Reader
	var start int64
	for _, end := range s.ends {
		sources, start = append(sources, io.NewSectionReader(s.file, start, end-start)), end
	}
	tail := bytes.NewBuffer(make([]byte, 0, len(s.data)+4*len(s.records)))
	if err := s.encode(tail); err != nil {
		return nil, err
	}
	for i, source := range append(sources, tail) {
		if all, err = slices.Insert(all, 0, &run{Reader: bufio.NewReaderSize(source, bufferBytes), number: i}).advance(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// merge is Each for a spool with a file.
func (s *Spool) merge(f func(key, value []byte) error) error {
	var value []byte
	all, err := s.openRuns()
	for ; err == nil && len(all) > 0; all, err = all.advance() {
		if value, err = all[0].read(value, all[0].valueSize); err != nil {
			break
		}
		if err := f(all[0].key, value); err != nil {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("read temporary file: %w", err)
	}
	return nil
}
