package loader

import (
	"context"
	"fmt"
	"math"
	"sort"
	"strconv"
	"sync"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
)

// presence tells whether rows that were written earlier are still in a table. A row keeps the offset
// that its write was answered with until it is updated or deleted. It is safe for concurrent use.
type presence struct {
	server *Server
	table  *table

	mu       sync.Mutex
	unknown  bool                          // the user cannot read the table
	partial  bool                          // a policy may hide rows, which then look deleted
	position log.Position                  // of ranges; zero before the first query
	from     uint64                        // lower offsets are not in ranges
	ranges   map[string][]wire.OffsetRange // of the current rows, ascending, by partition
	updated  int64                         // of these rows, those whose last change was an update
}

// fate is what has become of the rows of one write.
type fate struct {
	present int64 // rows that are unchanged
	deleted bool  // all have been deleted
	unseen  bool  // they count as present, but the user cannot see them
	later   bool  // other rows have been written after them
}

// of returns the fate of n rows that were written at the given offsets, no later than position. If
// the table cannot be read, they count as present.
func (p *presence) of(ctx context.Context, offsets map[string]wire.OffsetRange, n int64, position string) fate {
	p.mu.Lock()
	defer p.mu.Unlock()
	from := lowest(offsets)
	written, _ := log.ParsePosition(position)
	if !p.unknown && (p.ranges == nil || from < p.from || !p.position.Covers(written)) {
		p.unknown = p.read(ctx, from) != nil
	}
	if p.unknown {
		return fate{present: n, unseen: true}
	}
	var f fate
	for partition, own := range offsets {
		ranges := p.ranges[partition]
		f.later = f.later || len(ranges) > 0 && ranges[len(ranges)-1].Last > own.Last
		for _, r := range ranges[sort.Search(len(ranges), func(i int) bool { return ranges[i].Last >= own.First }):] {
			if r.First > own.Last {
				break
			}
			f.present += int64(min(r.Last, own.Last) - max(r.First, own.First) + 1)
		}
	}
	if p.partial {
		return fate{present: n, unseen: f.present == 0}
	}
	f.deleted = f.present == 0 && (p.updated < n || !f.later) // otherwise they may have been updated
	return f
}

// empty reports whether the table is known to have no rows.
func (p *presence) empty(ctx context.Context) bool {
	rows, err := p.server.sql(ctx, fmt.Sprintf("SELECT 1 FROM %s LIMIT 1", p.table))
	return err == nil && len(rows) == 0 && !p.restricted(ctx)
}

// restricted reports whether rows may be hidden from the user, who is then refused the statistics.
func (p *presence) restricted(ctx context.Context) bool {
	if p.table.kind == "user" {
		return false
	}
	_, err := p.server.sql(ctx, "SHOW STATS FOR TABLE "+p.table.String())
	return err != nil
}

func lowest(offsets map[string]wire.OffsetRange) uint64 {
	from := uint64(math.MaxInt64)
	for _, r := range offsets {
		from = min(from, r.First)
	}
	return from
}

// read queries the offsets of the current rows from an offset on.
func (p *presence) read(ctx context.Context, from uint64) error {
	if p.ranges == nil {
		p.partial = p.restricted(ctx)
	}
	rows, position, err := p.server.sqlAt(ctx, fmt.Sprintf(`SELECT p, min(o), max(o), count(*) FILTER (WHERE op = 'update')
		FROM (SELECT _partition AS p, _offset AS o, _op AS op, _offset - row_number() OVER (PARTITION BY _partition ORDER BY _offset) AS run
			FROM %s WHERE _offset >= %d) AS r GROUP BY p, run ORDER BY 1, 2`, p.table, from))
	if err != nil {
		return err
	}
	p.from, p.ranges, p.updated = from, make(map[string][]wire.OffsetRange), 0
	for _, row := range rows {
		var numbers [3]uint64
		for i := range numbers {
			if numbers[i], err = strconv.ParseUint(row[i+1], 10, 64); err != nil {
				return err
			}
		}
		p.ranges[row[0]] = append(p.ranges[row[0]], wire.OffsetRange{First: numbers[0], Last: numbers[1]})
		p.updated += int64(numbers[2])
	}
	p.position, err = log.ParsePosition(position)
	return err
}
