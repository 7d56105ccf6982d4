package postgres

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sort"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/query"
)

const (
	spoolBlockBytes = 64 << 10
	// maxSpooledBytes bounds the files of one connection.
	maxSpooledBytes = 4 << 30
)

// spool is a sink that stores rows for random access. All but the last block of rows are in a
// temporary file, which is open only while a block is read or written.
type spool struct {
	description
	conn  *conn
	count int64
	width int // values in a row

	path   string
	blocks []spoolEnd
	tail   []byte // for each row, its length in four bytes and its values

	loaded [][]byte // the rows of one block
	first  int64    // the number of loaded[0]
	values []datum.Value
}

// spoolEnd has the totals up to the end of a block.
type spoolEnd struct{ rows, bytes int64 }

func (s *spool) before(block int) spoolEnd {
	if block == 0 {
		return spoolEnd{}
	}
	return s.blocks[block-1]
}

func (s *spool) Row(values []datum.Value) error {
	start := len(s.tail)
	s.tail = append(s.tail, 0, 0, 0, 0)
	for _, v := range values {
		s.tail = datum.AppendValue(s.tail, v)
	}
	binary.BigEndian.PutUint32(s.tail[start:], uint32(len(s.tail)-start))
	if s.count, s.width = s.count+1, len(values); len(s.tail) < spoolBlockBytes {
		return nil
	}
	return s.spill()
}

func (s *spool) spill() error {
	server, block := s.conn.server, s.tail
	if s.tail = s.tail[:0]; len(block) > 2*spoolBlockBytes {
		s.tail = nil
	}
	n := int64(len(block))
	s.blocks = append(s.blocks, spoolEnd{s.count, s.before(len(s.blocks)).bytes + n})
	s.conn.objects.spooled += n
	total := server.spooled.Add(n)
	if total > cmp.Or(server.MaxSpooled, math.MaxInt64) || s.conn.objects.spooled > maxSpooledBytes {
		return pgError("53400", "the rows of open cursors exceed the limit for temporary files").
			WithHint("a connection may use %s, and all together limits.query_spill; a query without a cursor needs no file", size.Bytes(maxSpooledBytes))
	}
	// Reads continue on a full disk, but must leave space for the flushes that free it.
	if l := server.Engine.Log; l.IsShort() || total > l.Spare()/2 && !l.HasRoom(large.DiskMargin) {
		return problem.New(problem.DiskFull, "not enough disk space for the rows of open cursors").
			WithHint("free some space beyond limits.min_free; a query without a cursor needs no file")
	}
	if s.path == "" {
		s.path = filepath.Join(server.SpoolDir, rand.Text())
		if err := os.MkdirAll(server.SpoolDir, 0o700); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(s.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(block)
	return errors.Join(err, f.Close())
}

// row returns row i, counted from 0. The result is valid until the next call.
func (s *spool) row(i int64) ([]datum.Value, error) {
	if i < s.first || i >= s.first+int64(len(s.loaded)) {
		if err := s.load(sort.Search(len(s.blocks), func(b int) bool { return s.blocks[b].rows > i })); err != nil {
			return nil, err
		}
	}
	s.values = s.values[:0]
	for b := s.loaded[i-s.first]; len(s.values) < s.width; {
		v, n, err := datum.DecodeValue(b)
		if err != nil {
			return nil, fmt.Errorf("read the row of a cursor: %w", err)
		}
		s.values, b = append(s.values, v), b[n:]
	}
	return s.values, nil
}

func (s *spool) load(block int) error {
	start, b := s.before(block), s.tail
	if block < len(s.blocks) {
		f, err := os.Open(s.path)
		if err != nil {
			return err
		}
		defer f.Close()
		b = make([]byte, s.blocks[block].bytes-start.bytes)
		if _, err := f.ReadAt(b, start.bytes); err != nil {
			return err
		}
	}
	clear(s.loaded)
	for s.first, s.loaded = start.rows, s.loaded[:0]; len(b) > 0; {
		n := binary.BigEndian.Uint32(b)
		s.loaded, b = append(s.loaded, b[4:n]), b[n:]
	}
	return nil
}

// rest frees the memory of large rows until the next read.
func (s *spool) rest() {
	if clear(s.values); len(s.loaded) > 0 && cap(s.loaded[0]) > 2*spoolBlockBytes {
		s.loaded = nil
	}
}

func (s *spool) close() {
	if n := s.before(len(s.blocks)).bytes; n > 0 {
		s.conn.objects.spooled -= n
		s.conn.server.spooled.Add(-n)
		_ = os.Remove(s.path) // the next start removes what is left
		s.blocks = nil
	}
}

// End sends the warnings of a cursor's query at once.
func (s *spool) End(sum query.Summary) error {
	for _, text := range sum.Warnings {
		s.conn.notice(text)
	}
	return s.description.End(sum)
}
