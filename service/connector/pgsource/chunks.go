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
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// A migration waits for at most one chunk. Their size adapts to these goals.
const (
	chunkTime  = 100 * time.Millisecond
	chunkBytes = 2 << 20 // so that it normally fits into work_mem
	firstChunk = 64      // rows; a chunk of pages starts with one
)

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
	batch *copystore.Batch
	shown pglogrepl.LSN
	at    time.Time
}

// resize adapts the size of the next chunk to the last one.
func (r *reader) resize(took time.Duration, bytes int) {
	const growth = 4
	factor := min(growth, float64(chunkTime)/float64(max(took, 1)), chunkBytes/float64(max(bytes, 1)))
	r.size = min(max(1, int(float64(r.size)*factor)), r.largest)
}

// fetch runs the query of a chunk in a transaction of its own, which begin starts, and returns the values of positionsSQL.
// The cursor keeps its rows beyond the commit, so that neither the network nor Kalam can prolong the lock.
func (r *reader) fetch(ctx context.Context, s *source, begin, query string, visit func(row [][]byte) error) (positions []string, _ error) {
	sql := fmt.Sprintf(`%s; DECLARE chunk NO SCROLL CURSOR WITH HOLD FOR %s; %s; COMMIT;
		SELECT %s, extract(epoch FROM clock_timestamp() - statement_timestamp()); FETCH ALL chunk; CLOSE chunk`, begin, query, r.target.isSame(), positionsSQL)
	sameAt, bytes := strings.Count(begin, ";")+2, 0
	err := s.each(ctx, sql, func(statement int, row [][]byte) error {
		switch statement - sameAt {
		case 0:
			if string(row[0]) != "t" {
				return errMoved
			}
		case 2:
			positions = textsOf(row)
		default:
			for _, value := range row {
				bytes += len(value) + 1
			}
			return visit(row)
		}
		return nil
	})
	if hasState(err, limitExceeded) && r.size > 1 { // the cursor has needed too large a temporary file
		r.largest = max(1, r.size/4)
		r.size = r.largest
		return nil, errTooLarge
	} else if err != nil {
		return nil, err
	}
	seconds, _ := strconv.ParseFloat(positions[2], 64) // the source has printed it
	r.resize(time.Duration(seconds*float64(time.Second)), bytes)
	return positions, nil
}

var errTooLarge = errors.New("a chunk was too large")

// readByKey reads the rows after the last key. Those outside of the row filter count, but have no values.
func (r *reader) readByKey(ctx context.Context, s *source) error {
	const mostBytes = 64 << 20 // if the rows have become much larger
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
	query := fmt.Sprintf("SELECT %s, %s, %s FROM %s t WHERE %s ORDER BY %s LIMIT %d", strings.Join(values, ", "), key, shown, sel.from, condition, order, r.size)
	b, next, places := r.spool.NewBatch(t.OID, false), r.note, t.keyPlaces()
	var last [][]byte
	lacking := r.size
	positions, err := r.fetch(ctx, s, "BEGIN READ ONLY", query, func(row [][]byte) error {
		lacking--
		if b.Size() > mostBytes {
			lacking = 0
			return nil
		}
		last = keep(last, row[len(values):len(row)-1])
		if string(row[len(row)-1]) == "t" {
			next.Rows++
			r.put(b, row[:len(values)], places, next.Rows)
		}
		return nil
	})
	if err != nil {
		return err
	}
	next.Read = lacking > 0
	if last != nil {
		next.After = textsOf(last)
	}
	return r.hold(b, next, positions)
}

// keep copies some values into the memory of earlier ones.
func keep(into, values [][]byte) [][]byte {
	into = slices.Grow(into[:0], len(values))[:len(values)]
	for i, v := range values {
		into[i] = append(into[i][:0], v...)
	}
	return into
}

// put adds the row with some number to a batch. places are those of the key.
func (r *reader) put(b *copystore.Batch, values [][]byte, places []int, number int) {
	r.tuple = r.tuple[:0]
	for _, text := range values {
		r.tuple = append(r.tuple, field{text: text})
	}
	r.encoded = r.tuple.appendTo(r.encoded[:0])
	b.PutRow(r.tuple.spoolKey(places, copystore.Place{Number: uint64(number)}), r.encoded)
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
