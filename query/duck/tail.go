package duck

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// offsets is a set of offsets for each partition.
type offsets map[log.PartitionID]*roaring64.Bitmap

func (o offsets) add(p log.PartitionID, at log.Offset) {
	if o[p] == nil {
		o[p] = roaring64.New()
	}
	o[p].Add(uint64(at))
}

func (o offsets) or(other offsets) {
	for p, b := range other {
		if o[p] == nil {
			o[p] = b.Clone()
			continue
		}
		o[p].Or(b)
	}
}

// count returns the number of offsets.
func (o offsets) count() (n uint64) {
	for _, b := range o {
		n += b.GetCardinality()
	}
	return n
}

// each calls f for every offset until it fails.
func (o offsets) each(f func(p log.PartitionID, at log.Offset) error) error {
	for p, b := range o {
		for it := b.Iterator(); it.HasNext(); {
			if err := f(p, log.Offset(it.Next())); err != nil {
				return err
			}
		}
	}
	return nil
}

// split splits each partition's offsets into those below the given one and the rest.
func (o offsets) split(at map[log.PartitionID]log.Offset) (below, above offsets) {
	below, above = offsets{}, offsets{}
	for p, b := range o {
		rank := b.Clone()
		rank.RemoveRange(0, uint64(at[p]))
		if !rank.IsEmpty() {
			above[p] = rank
		}
		if low := roaring64.AndNot(b, rank); !low.IsEmpty() {
			below[p] = low
		}
	}
	return below, above
}

// tailTypes returns the types of a tail table's columns: those of the schema, their digits, and
// the system columns.
func tailTypes(s *row.Schema) []datum.Type {
	types := make([]datum.Type, 0, len(s.Columns)+4)
	for _, c := range s.Columns {
		types = append(types, heldType(c.Type))
	}
	for range digitsPlaces(s) {
		types = append(types, datum.Type{Kind: datum.Text})
	}
	return append(types, datum.Type{Kind: datum.Integer}, datum.Type{Kind: datum.BigInt}, datum.Type{Kind: datum.TimestampTZ},
		datum.Type{Kind: datum.Text})
}

// createTail returns the statement that creates a tail table.
func createTail(name string, s *row.Schema) string {
	return "CREATE TABLE " + internal(name) + " (" + tailColumns(s) + ")"
}

func tailColumns(s *row.Schema) string {
	columns := make([]string, 0, len(s.Columns)+4)
	for _, c := range s.Columns {
		columns = append(columns, sqlquote.Ident(c.Name)+" "+heldType(c.Type).String())
	}
	for _, name := range DigitsColumns(s) {
		columns = append(columns, sqlquote.Ident(name)+" TEXT")
	}
	columns = append(columns, "_partition INTEGER", "_offset BIGINT", "_timestamp TIMESTAMPTZ", "_op TEXT")
	return strings.Join(columns, ", ")
}

// internal returns the qualified name of a table of the internal schema.
func internal(name string) string { return Catalog + "." + Internal + "." + name }

// tailWriter appends changes to a tail table and records which offsets they replace.
type tailWriter struct {
	table    *catalog.Table
	app      *appender
	values   []datum.Value
	digits   []int // see digitsPlaces
	rows     int
	replaced offsets
	history  bool // the table also has deletes, and in a last column replaced offsets
}

func newTailWriter(c *Conn, name string, t *catalog.Table) (*tailWriter, error) {
	types := tailTypes(t.Schema())
	app, err := newAppender(c, name, types)
	if err != nil {
		return nil, fmt.Errorf("open appender of %s: %w", name, err)
	}
	return &tailWriter{table: t, app: app, values: make([]datum.Value, len(types)), digits: digitsPlaces(t.Schema()), replaced: offsets{}}, nil
}

// copy appends the changes of p from offset from up to, but not including, end.
func (w *tailWriter) copy(ctx context.Context, l Log, p log.Partition, from, end log.Offset) error {
	return eachRecords(ctx, l, p, from, end, func(records []log.Record) (bool, error) {
		for i := range records {
			if err := w.add(records[i]); err != nil {
				return false, err
			}
		}
		return true, nil
	})
}

// eachRecords calls f for the records of p from offset from up to, but not including, end, until it
// returns false or an error. f gets some at a time, and must not keep them.
func eachRecords(ctx context.Context, l Log, p log.Partition, from, end log.Offset, f func([]log.Record) (more bool, err error)) error {
	scan, err := l.Scan(p, from, end)
	for more := true; more && err == nil; {
		var records []log.Record
		// The state is committed a moment before the log makes the changes readable: Next waits.
		if records, err = scan.Next(ctx); err != nil {
			return fmt.Errorf("read log from offset %d: %w", from, err)
		}
		if len(records) == 0 {
			return nil
		}
		from = records[len(records)-1].Offset + 1
		more, err = f(records)
	}
	return err
}

func (w *tailWriter) add(r log.Record) error {
	c, err := row.DecodeChange(r)
	if err != nil {
		return fmt.Errorf("decode change: %w", err)
	}
	if w.history {
		return w.addHistory(c)
	}
	if c.HasPrevious {
		w.replaced.add(c.Partition.ID, c.Previous)
	}
	if c.Op == row.Deleted {
		return nil
	}
	row, err := w.table.DecodeRow(c.New)
	if err != nil {
		return fmt.Errorf("decode row at offset %d: %w", c.Offset, err)
	}
	w.system(w.load(row), c)
	w.rows++
	return w.app.append(w.values)
}

// addHistory appends a change with the columns that it has in a data file. For a delete these are
// the old values of the row, which tell whose row it was.
func (w *tailWriter) addHistory(c row.Change) error {
	raw := c.New
	if c.Op == row.Deleted {
		raw = c.Old
	}
	row, err := w.table.DecodeRow(raw)
	if err != nil {
		return fmt.Errorf("decode row at offset %d: %w", c.Offset, err)
	}
	n := w.load(row)
	w.system(n, c)
	w.values[n+4] = datum.Value{}
	if c.HasPrevious {
		w.values[n+4] = datum.IntOf(datum.BigInt, int64(c.Previous))
	}
	return w.app.append(w.values)
}

// load sets the values before the system columns, and returns their number.
func (w *tailWriter) load(r row.Row) int {
	n := len(w.table.Schema().Columns)
	for i := range n {
		w.values[i] = r.Column(i)
	}
	for i, place := range w.digits {
		w.values[n+i] = digitsOf(w.values[place])
	}
	return n + len(w.digits)
}

func (w *tailWriter) system(n int, c row.Change) {
	w.values[n] = datum.IntOf(datum.Integer, int64(c.Partition.ID))
	w.values[n+1] = datum.IntOf(datum.BigInt, int64(c.Offset))
	w.values[n+2] = datum.IntOf(datum.TimestampTZ, c.Timestamp)
	w.values[n+3] = datum.TextOf(OpName(c.Op))
}

// OpName returns the value of the column _op for a change.
func OpName(op row.ChangeOp) string {
	switch op {
	case row.Inserted:
		return "insert"
	case row.Updated:
		return "update"
	case row.Deleted:
	}
	return "delete"
}

// fillOffsets appends a set of offsets to a table (_partition, _offset).
func fillOffsets(c *Conn, name string, set offsets) error {
	app, err := newAppender(c, name, []datum.Type{{Kind: datum.Integer}, {Kind: datum.BigInt}})
	if err != nil {
		return err
	}
	values := make([]datum.Value, 2)
	err = set.each(func(p log.PartitionID, at log.Offset) error {
		values[0], values[1] = datum.IntOf(datum.Integer, int64(p)), datum.IntOf(datum.BigInt, int64(at))
		return app.append(values)
	})
	return cmp.Or(err, app.close())
}

// removeRows deletes the rows at a set of offsets from a tail table.
func removeRows(ctx context.Context, c *Conn, name string, set offsets) error {
	const few = 64
	if n := set.count(); n == 0 {
		return nil
	} else if n <= few {
		return c.Exec(ctx, "DELETE FROM "+internal(name)+" WHERE "+fewOffsets(set))
	}
	gone := name + "_gone"
	if err := c.Exec(ctx, "CREATE TABLE "+internal(gone)+" (_partition INTEGER, _offset BIGINT)"); err != nil {
		return err
	}
	if err := fillOffsets(c, gone, set); err != nil {
		return err
	}
	return c.Exec(ctx, "DELETE FROM "+internal(name)+" t USING "+internal(gone)+
		" g WHERE t._partition = g._partition AND t._offset = g._offset; DROP TABLE "+internal(gone))
}

func fewOffsets(set offsets) string {
	var terms []string
	for p, b := range set {
		list := make([]string, 0, b.GetCardinality())
		for it := b.Iterator(); it.HasNext(); {
			list = append(list, strconv.FormatUint(it.Next(), 10))
		}
		terms = append(terms, fmt.Sprintf("(_partition = %d AND _offset IN (%s))", p, strings.Join(list, ", ")))
	}
	return strings.Join(terms, " OR ")
}
