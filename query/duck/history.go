package duck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/restart"
)

// Past is a table as it was at a moment. Every change is kept, in a data file or in the log, with
// the offset of the change that it replaced. So the rows as of a moment are the changes up to it,
// less those that another of these changes replaced.
type Past struct {
	Table *catalog.Table
	Moment
	Changes *Changes // if not nil, these are shown instead of the rows at Moment
	// Known has the positions of some columns. Rows in which one of them has an unknown value are omitted.
	Known []int
}

// Moment is a point in the history of a table.
type Moment struct {
	Position log.Position // unless ByTime
	ByTime   bool
	Time     int64 // microseconds since 1970; changes of exactly this time are included
}

// PastName returns the name of the view in which a Snapshot shows Read.Past[i]. The view has the
// system columns too.
func PastName(i int) string { return fmt.Sprintf("temp.main.past_%d", i) }

const previousColumn = "_previous"

// past is a Past whose tables and views are being created.
type past struct {
	*Past
	*step
	name  string                         // of the temporary table for the changes in the log
	ends  map[log.PartitionID]log.Offset // offsets as of the moment; of the view if ByTime
	until string                         // the SQL clause that selects the changes up to the moment
}

// showPast creates the views that PastName names, and tables for them, in the read's transaction,
// and they vanish when it ends. Mirrors are not used for this, except that they have compared the
// data files with their checksums.
func (o *opening) showPast(ctx context.Context, s *Snapshot) error {
	if len(o.Past) == 0 {
		return nil
	}
	v, err := o.view()
	if err != nil {
		return err
	}
	defer v.Close()
	for i := range o.Past {
		t := o.Past[i].Table
		p := &past{Past: &o.Past[i], name: fmt.Sprint("changes_", i), step: &step{Mirrors: o.Mirrors, conn: o.conn, view: v}}
		p.next.table = t
		sql, err := p.query(ctx, s)
		if err == nil {
			err = o.conn.Exec(ctx, "CREATE TEMP VIEW "+strings.TrimPrefix(PastName(i), "temp.main.")+" AS "+sql)
		}
		if err != nil {
			return fmt.Errorf("show the past of %s: %w", t.QualifiedName(), err)
		}
	}
	return nil
}

// query returns the query of the view.
func (p *past) query(ctx context.Context, s *Snapshot) (string, error) {
	if p.Table.ID < catalog.FirstUserTable {
		return "", problem.New(problem.Unsupported, "%s has no past that could be read", p.Table.QualifiedName()).
			WithHint("only tables that users make keep all of their changes")
	}
	if p.Changes != nil {
		return p.allChanges(ctx, s)
	}
	if err := p.loadRows(ctx, s); err != nil {
		return "", err
	}
	if earlier := p.earlier(); earlier != nil {
		if changed, err := p.hasChanged(ctx); err != nil {
			return "", err
		} else if !changed {
			return earlier.query(ctx, s)
		}
	}
	return p.withoutUnknown(p.definition())
}

// loadRows prepares the query that definition returns.
func (p *past) loadRows(ctx context.Context, s *Snapshot) (err error) {
	if err := p.setEnds(); err != nil {
		return err
	}
	if err := p.checkExpired(); err != nil {
		return err
	}
	if err := p.checkHistory(); err != nil {
		return err
	}
	if err := p.load(ctx, s); err != nil {
		return err
	}
	p.until, err = p.untilClause()
	return err
}

// load makes the changes up to the moment available to the query that changes returns.
func (p *past) load(ctx context.Context, s *Snapshot) (err error) {
	if p.next.manifest, err = manifest.Read(p.view, p.Table); err != nil {
		return err
	}
	if err := p.db.ensure(ctx, p.next.manifest.Files); err != nil {
		return err
	}
	if err := s.pin(ctx, p.next.manifest.Files); err != nil {
		return err
	}
	p.proxies = s.proxies
	if p.next.footers, err = s.digitsIn(ctx, p.Table, p.next.manifest.Files); err != nil {
		return err
	}
	if err := p.hideRemoved(); err != nil {
		return err
	}
	if err = p.copyLog(ctx); problem.Is(err, problem.Trimmed) {
		// Retention has removed changes since the view was taken. A later view has them in a data
		// file.
		return restart.ErrCatalogChanged
	}
	return err
}

func (p *past) untilClause() (string, error) {
	if p.ByTime {
		return p.untilTime()
	}
	return p.untilPosition(), nil
}

func (p *past) setEnds() error {
	now, err := endsOf(p.view, p.Table)
	if err != nil || p.ByTime {
		p.ends = now
		return err
	}
	ends, err := p.log.EndsAt(p.Table.ID, p.Table.Partitions, p.Position)
	if problem.Is(err, problem.Trimmed) {
		ends, err = p.endsWithoutLog(err)
	}
	if err != nil {
		return err
	}
	p.ends = map[log.PartitionID]log.Offset{}
	for i, end := range ends {
		p.ends[log.PartitionID(i)] = min(end, now[log.PartitionID(i)])
	}
	return nil
}

// endsWithoutLog returns the offsets at a position that has left the log. They are known only for the
// start of the log, for Iceberg snapshots, and where a purge has cut the log.
func (p *past) endsWithoutLog(trimmed error) ([]log.Offset, error) {
	ends := make([]log.Offset, p.Table.Partitions)
	if p.Position.IsZero() {
		return ends, nil
	}
	if !p.Table.IsMaterialized() { // a purge can leave the past of a view incomplete
		if ends, err := manifest.EndsAt(p.view, p.log, p.Table, p.Position); !problem.Is(err, problem.Trimmed) {
			return ends, err
		}
	}
	snapshots, err := manifest.Snapshots(p.view, p.Table.ID)
	if err != nil {
		return nil, err
	}
	group := p.view.Catalog().GroupOf(log.Partition{Table: p.Table.ID})
	for _, s := range snapshots {
		if at, err := log.ParsePosition(s.Position); err == nil && at.Part(group) == p.Position.Part(group) {
			for id, end := range s.Ends {
				ends[id] = end
			}
			return ends, nil
		}
	}
	return nil, problem.New(problem.Trimmed, "the log of %s no longer reaches back to position %s", p.Table.QualifiedName(), p.Position).
		WithHint("use a timestamp instead; data files record the time of each change, but not its position").Because(trimmed)
}

// checkExpired returns an error if rows of a stream have expired since the moment, because some of
// them may have been part of the table then.
func (p *past) checkExpired() error {
	starts := p.view.Catalog().TableByID(catalog.SystemLogStarts)
	for id := range p.ends {
		key := []datum.Value{datum.IntOf(datum.BigInt, int64(p.Table.ID)), datum.IntOf(datum.Integer, int64(id))}
		raw, err := row.EncodeKey(nil, key)
		if err != nil {
			return err
		}
		home, err := starts.PartitionOf(key)
		if err != nil {
			return err
		}
		row, err := p.view.Row(starts, home, raw)
		if problem.Is(err, problem.KeyNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		const expired = 4
		gone := row.Row.Column(expired)
		if gone.IsNull() || gone.Int() == 0 || p.ByTime && row.Timestamp <= p.Time {
			continue
		}
		return problem.New(problem.Trimmed, "rows of %s have expired since the moment that is asked for", p.Table.QualifiedName()).
			WithHint("a longer ttl keeps the past of a stream longer")
	}
	return nil
}

// checkHistory returns an error if rows that existed at the moment may have left the history.
func (p *past) checkHistory() error {
	starts, err := manifest.HistoryStarts(p.view, p.Table.ID)
	since, trimmed := p.lostPredecessor()
	for id, start := range starts {
		since = max(since, start.Time)
		trimmed = trimmed || p.ends[id] < start.Offset || p.ByTime && p.Time < start.Time
	}
	if err != nil || !trimmed {
		return err
	}
	return problem.New(problem.Trimmed, "the history of %s begins at %s", p.Table.QualifiedName(), datum.IntOf(datum.TimestampTZ, since)).
		WithHint("the table option history sets how long replaced rows are kept")
}

// hideRemoved makes the view skip the removed changes that files still contain.
func (p *past) hideRemoved() (err error) {
	removed := offsets(p.next.manifest.Stored(p.Table, p.next.manifest.Removed))
	if removed.count() == 0 {
		return nil
	}
	p.next.dead = p.next.dead.with(removed)
	if p.next.deadNumber, err = p.db.dead.add(p.next.dead, int64(p.Table.Partitions)); err == nil {
		p.db.dead.retire(p.next.deadNumber) // lasts until this transaction ends
	}
	return err
}

// copyLog copies the changes up to the moment that are in no data file to a temporary table.
func (p *past) copyLog(ctx context.Context) error {
	schema := p.Table.Schema()
	if err := p.conn.Exec(ctx, "CREATE TEMP TABLE "+p.name+" ("+tailColumns(schema)+", "+previousColumn+" BIGINT)"); err != nil {
		return err
	}
	types := append(tailTypes(schema), datum.Type{Kind: datum.BigInt})
	app, err := newAppenderIn(p.conn, "temp", "main", p.name, types)
	if err != nil {
		return err
	}
	w := &tailWriter{table: p.Table, app: app, values: make([]datum.Value, len(types)), digits: digitsPlaces(p.Table.Schema()), replaced: offsets{}, history: true}
	for id, end := range p.ends {
		from := log.Partition{Table: p.Table.ID, ID: id}
		if err = w.copy(ctx, p.log, from, p.next.manifest.Flushed[id], end); err != nil {
			break
		}
	}
	return cmp.Or(err, app.close())
}

// untilTime returns the SQL clause that selects the changes up to a time. Changes before a reset of
// the log's time count as made at that reset, whatever their timestamp.
func (p *past) untilTime() (string, error) {
	at := fmt.Sprintf("make_timestamptz(%d)", p.Time)
	terms, trimmed := []string{"_timestamp <= " + at}, false
	for id := range log.PartitionID(p.Table.Partitions) {
		reset, err := p.log.LastReset(log.Partition{Table: p.Table.ID, ID: id}, p.Time)
		if err != nil {
			return "", err
		}
		if reset == nil {
			break
		}
		term := fmt.Sprintf("_partition = %d AND _offset < %d", id, reset.Behind)
		if reset.Trimmed {
			// Data files do not record the reset, so it is inferred from the order of timestamps.
			trimmed = true
			term += fmt.Sprintf(" AND (_timestamp > make_timestamptz(%d) OR "+
				"min(_timestamp) OVER (PARTITION BY _partition ORDER BY _offset DESC) <= %s)", reset.Present, at)
		}
		terms = append(terms, term)
	}
	if trimmed {
		return "QUALIFY " + strings.Join(terms, " OR "), nil
	}
	return "WHERE " + strings.Join(terms, " OR "), nil
}

// untilPosition returns the SQL clause that selects the changes up to a position.
func (p *past) untilPosition() string {
	terms := []string{"false"}
	for i := range p.Table.Partitions {
		if end := p.ends[log.PartitionID(i)]; end > 0 {
			terms = append(terms, fmt.Sprintf("_partition = %d AND _offset < %d", i, end))
		}
	}
	return "WHERE " + strings.Join(terms, " OR ")
}

// changes returns a query that selects the given columns of all changes up to the moment.
func (p *past) changes(columns []string) string {
	var parts []string
	for _, f := range p.fileParts() {
		parts = append(parts, p.filesPart(columns, &f))
	}
	parts = append(parts, fmt.Sprintf("SELECT %s FROM temp.main.%s", heldColumns(p.Table, columns), p.name)+p.where(nil))
	return "SELECT * FROM (" + strings.Join(parts, " UNION ALL ") + ") " + p.until
}

// definition returns the query that selects the inserts and updates up to
// the moment, less those that another change up to the moment replaced.
func (p *past) definition() string {
	columns := FullColumns(p.Table)
	sql := "SELECT " + sqlquote.Idents(columns) + " FROM (" + p.changes(columns) + ") c"
	if p.Table.Kind != catalog.Stream {
		sql += " ANTI JOIN (SELECT _partition AS p, " + previousColumn + " AS o FROM (" +
			p.changes(slices.Concat([]string{previousColumn}, SystemColumns())) + ") WHERE " + previousColumn + " IS NOT NULL) r ON c._partition = r.p AND c._offset = r.o"
	}
	return sql + " WHERE _op <> 'delete'"
}
