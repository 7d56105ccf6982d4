package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/connector/pgsource/spool"
)

// A migration waits for at most one chunk. Their size adapts to these goals.
const (
	chunkTime  = 100 * time.Millisecond
	chunkBytes = 8 << 20
	firstChunk = 64 // rows; a chunk of pages starts with one
)

// horizon tells which transactions the rows of one snapshot show.
type horizon struct {
	Snapshot snapshot      `json:"snapshot"`
	Position pglogrepl.LSN `json:"position,omitempty"` // takes the place of Snapshot, which a standby cannot print
}

func (h *horizon) shows(commit pglogrepl.LSN, xid uint32) bool {
	if h.Position != 0 {
		return commit < h.Position
	}
	return h.Snapshot.shows(xid)
}

// selection is the parts of the queries for the published rows of a table.
type selection struct {
	from    string
	columns []string
	leaves  string // a condition that omits unpublished partitions
	filter  string // empty: all rows
}

// selectionOf reads the row filters, which locks the table.
func (s *source) selectionOf(ctx context.Context, t *table) (*selection, error) {
	sel := &selection{from: "ONLY " + t.sourceName(), leaves: "true"}
	for _, name := range t.sentNames() {
		sel.columns = append(sel.columns, sqlquote.Ident(name))
	}
	oidsBelow := func(p *relation) (oids []string) {
		for _, r := range t.leaves {
			if slices.Contains(r.line, p) {
				oids = append(oids, formatOID(r.OID))
			}
		}
		return oids
	}
	isAmong := func(oids []string) string { return "tableoid = ANY ('{" + strings.Join(oids, ",") + "}')" }
	if t.root.Partitioned {
		sel.from, sel.leaves = t.sourceName(), isAmong(oidsBelow(t.root))
	}
	var conditions, unfiltered []string
	for _, p := range t.published {
		if p.filters == nil {
			unfiltered = append(unfiltered, oidsBelow(p)...)
		}
		for _, entry := range p.filters {
			rows, err := s.try(ctx, fmt.Sprintf("SELECT pg_get_expr(prqual, prrelid) FROM pg_publication_rel WHERE oid = %d", entry))
			if err != nil || len(rows) == 0 {
				return nil, cmp.Or(err, errMoved)
			}
			conditions = append(conditions, "("+rows[0][0]+") AND "+isAmong(oidsBelow(p)))
		}
	}
	if conditions != nil {
		sel.filter = "(" + strings.Join(append(conditions, isAmong(unfiltered)), " OR ") + ")"
	}
	return sel, nil
}

// hasOrderedKey reports whether the index of the key of t serves a query for the rows after a key.
func (t *table) hasOrderedKey() bool {
	return t.Key != nil && t.root.Key.Ascending && !slices.ContainsFunc(t.Key, func(number int) bool { return !t.columnNumbered(number).comparable })
}

// errMoved means that the definition of a table has changed. A look will end its copy.
var errMoved = errors.New("its definition is changing")

// isSame is a query whose only value is "t" while the name of t, which must be locked, is still its own.
func (t *table) isSame() string {
	return fmt.Sprintf("SELECT %s::regclass::oid = %d", sqlquote.String(t.sourceName()), t.OID)
}

// chunk is rows that wait until the source has flushed what they show. It could otherwise lose that in a crash.
type chunk struct {
	batch *spool.Batch
	shown pglogrepl.LSN
	at    time.Time
}

// nextSize returns the size of the chunk after one that has taken some time.
func nextSize(size int, took time.Duration, bytes int) int {
	const growth, most = 4, 1 << 20
	factor := min(growth, float64(chunkTime)/float64(max(took, 1)), chunkBytes/float64(max(bytes, 1)))
	return min(max(1, int(float64(size)*factor)), most)
}

// readByKey reads one chunk in a transaction of its own. The cursor keeps its rows beyond the commit, so that
// neither the network nor Kalam can prolong the lock. Rows outside of the row filter count, but have no values.
func (r *reader) readByKey(ctx context.Context, s *source) error {
	t, sel := r.target, r.selection
	key, condition := joined(t.keyNames(), sqlquote.Ident), sel.leaves
	if r.After != nil {
		condition += " AND (" + key + ") > (" + joined(r.After, sqlquote.String) + ")"
	}
	values, shown := sel.columns, "true"
	if sel.filter != "" {
		values, shown = nil, sel.filter+" IS TRUE"
		for _, c := range sel.columns {
			values = append(values, "CASE WHEN "+sel.filter+" THEN "+c+" END")
		}
	}
	order := joined(t.keyNames(), func(name string) string { return "t." + sqlquote.Ident(name) })
	sql := fmt.Sprintf(`BEGIN READ ONLY; DECLARE chunk NO SCROLL CURSOR WITH HOLD FOR SELECT %s, %s, %s FROM %s t WHERE %s ORDER BY %s LIMIT %d;
		%s; COMMIT; SELECT %s, extract(epoch FROM clock_timestamp() - statement_timestamp()); FETCH ALL chunk; CLOSE chunk`,
		strings.Join(values, ", "), key, shown, sel.from, condition, order, r.size, t.isSame(), positionsSQL)
	const sameAt, positionsAt, rowsAt = 2, 4, 5
	b, next, count, places := r.spool.NewBatch(t.OID, false), r.note, 0, t.keyPlaces()
	var state []string
	var last [][]byte
	full := false
	err := s.each(ctx, sql, func(statement int, row [][]byte) error {
		switch {
		case statement == sameAt && string(row[0]) != "t":
			return errMoved
		case statement == positionsAt:
			state = textsOf(row)
		case statement == rowsAt && b.Size() > 8*chunkBytes: // the rows have become much larger
			full = true
		case statement == rowsAt:
			count, last = count+1, keep(last, row[len(values):len(row)-1])
			if string(row[len(row)-1]) == "t" {
				next.Rows++
				r.put(b, row[:len(values)], places, next.Rows)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if next.Read = count < r.size && !full; count > 0 {
		next.After = textsOf(last)
	}
	seconds, _ := strconv.ParseFloat(state[2], 64) // the source has printed it
	r.size = nextSize(r.size, time.Duration(seconds*float64(time.Second)), b.Size())
	return r.hold(b, next, state)
}

// keep copies some values into the memory of earlier ones.
func keep(into, values [][]byte) [][]byte {
	into = slices.Grow(into[:0], len(values))[:len(values)]
	for i, v := range values {
		into[i] = append(into[i][:0], v...)
	}
	return into
}

var errYielded = errors.New("a statement of the source waits for its snapshot")

// readByPage reads all rows in one snapshot, and releases its locks after each range of pages. A row that moves could
// otherwise be missed, or read twice. It gives up if a statement such as CREATE INDEX CONCURRENTLY waits for it.
func (r *reader) readByPage(ctx context.Context, s *source) (err error) {
	t, sel, next := r.target, r.selection, r.note
	next.Rows, next.After, next.Horizon, r.held = 0, nil, new(horizon), nil
	if s.isStandby {
		if s, next.Horizon.Position, err = s.beginSnapshot(ctx); err != nil {
			return err
		}
		defer s.close(ctx)
	} else if _, err := s.try(ctx, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ"); err != nil {
		return err
	}
	var oids []string
	for _, leaf := range t.leaves {
		oids = append(oids, formatOID(leaf.OID))
	}
	rows, err := s.try(ctx, "SAVEPOINT unlocked; SELECT pg_current_snapshot(), coalesce(max(pg_relation_size(leaf)), 0) / current_setting('block_size')::int "+
		"FROM unnest('{"+strings.Join(oids, ",")+"}'::oid[]) leaf")
	if err != nil {
		return err
	}
	pages, _ := strconv.Atoi(rows[0][1]) // the source has printed it
	next.Horizon.Snapshot = parseSnapshot(rows[0][0])
	b, places := r.spool.NewBatch(t.OID, false), t.keyPlaces()
	b.ClearRows()
	for first, size := 0, 1; !next.Read; b = r.spool.NewBatch(t.OID, false) {
		if s.release() < 14 { // it would scan the table for each range
			size = pages + 1
		}
		sql := fmt.Sprintf(`SELECT %s FROM %s WHERE ctid >= '(%d,0)' AND ctid < '(%d,0)' AND %s AND %s; %s; ROLLBACK TO unlocked; SELECT %s, %s`,
			strings.Join(sel.columns, ", "), sel.from, first, first+size, sel.leaves, cmp.Or(sel.filter, "true"), t.isSame(), positionsSQL, isAwaitedSQL)
		const rowsAt, sameAt = 0, 1
		began, bytes := r.clock.Now(), 0
		var state []string
		err := s.each(ctx, sql, func(statement int, row [][]byte) (err error) {
			switch {
			case statement == rowsAt:
				next.Rows++
				if r.put(b, row, places, next.Rows); b.Size() > chunkBytes { // nothing counts before the last note
					bytes, err, b = bytes+b.Size(), b.Commit(), r.spool.NewBatch(t.OID, false)
				}
			case statement == sameAt && string(row[0]) != "t":
				err = errMoved
			case statement > sameAt:
				state = textsOf(row)
			}
			return err
		})
		if err != nil {
			return err
		} else if next.Read = first+size >= pages; state[2] == "t" && !next.Read {
			return errYielded
		}
		first, size = first+size, nextSize(size, clock.Between(began, r.clock.Now())-s.roundTrip, bytes+b.Size())
		if err := b.Commit(); err != nil {
			return err
		}
		if r.status.setRows(next.Rows); next.Read {
			_, err := s.try(ctx, "COMMIT")
			return cmp.Or(err, r.hold(r.spool.NewBatch(t.OID, false), next, state))
		}
	}
	return nil
}

// isAwaitedSQL tells whether a statement waits for the end of this transaction.
const isAwaitedSQL = `(SELECT bool_or(pid = pg_backend_pid()) AND bool_or(NOT granted) FROM pg_locks WHERE locktype = 'virtualxid'
	GROUP BY virtualxid ORDER BY 1 DESC LIMIT 1)`

// put adds the row with some number to a batch. places are those of the key.
func (r *reader) put(b *spool.Batch, values [][]byte, places []int, number int) {
	r.tuple = r.tuple[:0]
	for _, text := range values {
		r.tuple = append(r.tuple, field{text: text})
	}
	r.encoded = r.tuple.appendTo(r.encoded[:0])
	b.PutRow(r.tuple.spoolKey(places, spool.Place{Number: uint64(number)}), r.encoded)
}

// each calls visit for the rows of some statements, with the index of their statement.
func (s *source) each(ctx context.Context, sql string, visit func(statement int, row [][]byte) error) (err error) {
	results := s.conn.Exec(ctx, sql)
	for statement := 0; results.NextResult(); statement++ {
		rows := results.ResultReader()
		for err == nil && rows.NextRow() {
			err = visit(statement, rows.Values())
		}
		_, _ = rows.Close() // results has its error
	}
	return cmp.Or(results.Close(), err)
}

// isBadData reports whether the source cannot print the values of a table.
func isBadData(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && strings.HasPrefix(e.Code, "22")
}
