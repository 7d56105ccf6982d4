// Package scratch holds the data of a statement in memory while it is small, and otherwise in a
// temporary file. The file has no name, so a crash leaves nothing behind.
package scratch

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"os"
	"slices"
)

const (
	defaultMemory = 8 << 20
	recordMemory  = 24
	bufferBytes   = 32 << 10
)

// Disk says where spools put their files.
type Disk struct {
	Dir    string
	Room   func() error // fails if no more may be written; may be nil
	Memory int          // bytes that a spool keeps in memory; default 8 MiB
}

// Spool is a list of records that are read in the order of their keys. Records with equal keys keep
// their order. It is not safe for concurrent use.
//
// The file is a sequence of sorted runs. A record is the lengths of its key and value as uvarints,
// followed by both.
type Spool struct {
	disk    Disk
	data    []byte
	records []record // in data

	file *os.File
	ends []int64 // of the runs
}

// record has the offsets of a key, of its value, and of the end of that.
type record struct{ key, value, end int }

// New returns an empty spool. The caller must close it.
func (d Disk) New() *Spool { return &Spool{disk: d} }

// Add copies a record into s.
func (s *Spool) Add(key, value []byte) error {
	if len(s.data)+len(s.records)*recordMemory > cmp.Or(s.disk.Memory, defaultMemory) {
		if err := s.flush(); err != nil {
			return err
		}
	}
	start := len(s.data)
	s.data = append(append(s.data, key...), value...)
	s.records = append(s.records, record{start, start + len(key), len(s.data)})
	return nil
}

func (s *Spool) sort() {
	slices.SortFunc(s.records, func(a, b record) int {
		return cmp.Or(bytes.Compare(s.data[a.key:a.value], s.data[b.key:b.value]), a.key-b.key, a.end-b.end)
	})
}

// flush moves the records in memory to the file.
func (s *Spool) flush() error { return s.flushWith(s.writeRun) }

func (s *Spool) flushWith(write func() error) error {
	if err := s.disk.write(write); err != nil {
		return err
	}
	s.data, s.records = s.data[:0], s.records[:0]
	return nil
}

// encode writes the records in memory as a run.
func (s *Spool) encode(dst io.Writer) error {
	s.sort()
	w := bufio.NewWriterSize(dst, bufferBytes)
	for _, r := range s.records { // Flush reports the errors
		_, _ = w.Write(binary.AppendUvarint(binary.AppendUvarint(w.AvailableBuffer(), uint64(r.value-r.key)), uint64(r.end-r.value)))
		_, _ = w.Write(s.data[r.key:r.end])
	}
	return w.Flush()
}

func (s *Spool) writeRun() error {
	if err := s.open(); err != nil {
		return err
	}
	if err := s.encode(s.file); err != nil {
		return err
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.ends = append(s.ends, end)
	return err
}

func (s *Spool) open() (err error) {
	if s.file == nil {
		s.file, err = s.disk.create()
	}
	return err
}

// Each calls f for the records until it fails. The slices are valid during the call.
func (s *Spool) Each(f func(key, value []byte) error) error {
	if s.file != nil {
		return s.merge(f)
	}
	s.sort()
	for _, r := range s.records {
		if err := f(s.data[r.key:r.value], s.data[r.value:r.end]); err != nil {
			return err
		}
	}
	return nil
}

// Close discards the records. It is idempotent.
func (s *Spool) Close() {
	if s.file != nil {
		s.file.Close()
	}
	*s = Spool{disk: s.disk}
}
