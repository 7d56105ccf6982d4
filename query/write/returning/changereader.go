package returning

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// readAhead is the number of bytes that are read at a time for the changes of a batch, which are
// adjacent in the log.
const readAhead = 256 << 10

// ChangeReader reads the changes of a write from the log. The zero value is ready to use.
type ChangeReader struct {
	ahead map[log.Partition][]log.Record
}

// Read returns the change that a mutation has made. If several is set, it also reads the changes
// that follow, for later calls.
func (r *ChangeReader) Read(l *log.Log, a mutation.Applied, several bool) (row.Change, error) {
	records := r.ahead[a.Partition]
	for len(records) > 0 && records[0].Offset < a.Offset {
		records = records[1:]
	}
	if len(records) == 0 || records[0].Offset != a.Offset {
		size := 1
		if several {
			size = readAhead
		}
		var err error
		if records, err = l.Read(a.Partition, a.Offset, size); err != nil {
			return row.Change{}, err
		}
	}
	if len(records) == 0 || records[0].Offset != a.Offset {
		return row.Change{}, problem.New(problem.Internal, "a change at offset %d cannot be read", a.Offset)
	}
	if r.ahead == nil {
		r.ahead = map[log.Partition][]log.Record{}
	}
	r.ahead[a.Partition] = records[1:]
	return row.DecodeChange(records[0])
}
