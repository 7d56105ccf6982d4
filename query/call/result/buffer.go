package result

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// maxBuffered is the largest size of the rows in a Buffer.
const maxBuffered = 16 << 20

// Buffer is a Sink that holds results until they are final.
type Buffer struct {
	Tables    []Table
	summaries []Summary
	bytes     int
}

// Begin implements Sink.
func (b *Buffer) Begin(columns []Column) error {
	b.Tables = append(b.Tables, Table{Columns: columns})
	return nil
}

// Row implements Sink.
func (b *Buffer) Row(values []datum.Value) error {
	for _, v := range values {
		b.bytes += v.Size()
	}
	if b.bytes > maxBuffered {
		return problem.New(problem.NotAtomic, "more than %d MiB of results would have to be held until they are final", maxBuffered>>20).
			WithHint("return fewer rows")
	}
	row, err := Keep(values)
	t := &b.Tables[len(b.Tables)-1]
	t.Rows = append(t.Rows, row)
	return err
}

// End implements Sink.
func (b *Buffer) End(s Summary) error {
	b.summaries = append(b.summaries, s)
	return nil
}

// Send passes the results on. Those of writes get the position of their commit.
func (b *Buffer) Send(out Sink, committed log.Position) error {
	for i, s := range b.summaries {
		if s.Batches > 0 {
			s.Position = committed
		}
		if err := b.Tables[i].Send(out, s); err != nil {
			return err
		}
	}
	return nil
}
