package duck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Log is the part of the log that mirrors use.
type Log interface {
	manifest.Log
	Scan(p log.Partition, from, end log.Offset) (*log.Scan, error)
	End(p log.Partition) log.Offset
	Written() uint64
	WrittenTo(t log.TableID) uint64
	EndsAt(t log.TableID, partitions int, at log.Position) ([]log.Offset, error)
	LastReset(p log.Partition, micros int64) (*log.Reset, error)
}

// mirror shows one table in DuckDB, in a table and two views:
//
//	tail_<id>_<n>  the live rows among the changes that are not flushed
//	table_<id>     view: data files less the dead rows, and tail; the table's columns
//	full_<id>      the same with the system columns and those that are hidden
//
// A mirror only moves forward. Every move is one DuckDB transaction, so a reader sees each row
// either in the tail or in a file, never in both.
type mirror struct {
	// lock is held shared by a read until its transaction has begun, and exclusively by a move of
	// the mirror.
	lock  *semaphore.Weighted
	turn  chan struct{} // holds one token, that of the read that is about to move the mirror
	reads atomic.Int32  // reads that have begun since the dead set last changed
	// checked has the data files whose checksums were compared, with the bounds of their row
	// groups. The map is replaced as a whole, never changed.
	checked map[string]*checkedFile
	state
}

// alone is the weight with which a move acquires a mirror's lock. It excludes all readers, who
// acquire the lock with weight 1.
const alone = 1 << 30

// state is what a mirror shows. It is replaced as a whole when a step has been committed.
type state struct {
	table      *catalog.Table // nil until the first step
	generation int            // number in the name of the tail
	position   log.Position   // position of the view that the mirror shows
	ends       map[log.PartitionID]log.Offset
	manifest   *manifest.Manifest
	footers    map[string]*checkedFile // of its files
	remote     bool                    // some data files are remote; see Remote
	// replaced has the offsets that changes of the tail have replaced, in the tail or in data
	// files, except those that the manifest lists as superseded.
	replaced offsets
	tailRows bool     // the view reads the tail
	dead     *deadSet // flushed offsets whose rows are no longer live, nil if there are none
	// deadNumber is the number of the set in which the view looks up rows, 0 for none. That set is
	// dead or, if located, the same rows by file and row number.
	deadNumber int64
	located    bool // the view looks up rows by file and row number

	// batches has the older part of what is not flushed, if that is much; the tail has the rest.
	batches     *batchList
	batchNumber int64    // of batches, 0 if there are none
	gone        *deadSet // offsets in batches whose rows are no longer live
	goneNumber  int64    // of gone, 0 if there are none
}

func (s *state) tail() string { return fmt.Sprintf("tail_%d_%d", s.table.ID, s.generation) }

func newMirror() *mirror {
	return &mirror{lock: semaphore.NewWeighted(alone), turn: make(chan struct{}, 1)}
}

// step is one move of a mirror, from old to next, within a transaction of conn.
type step struct {
	*Mirrors
	conn *Conn
	view *materializer.View
	old  state
	next state

	proxies map[string]string // those of the Snapshot for which it writes a query
}

// advance brings the mirror of t to the view. The caller holds the lock exclusively.
// text is that of the query for which this is done.
func (m *mirror) advance(ctx context.Context, ms *Mirrors, v *materializer.View, t *catalog.Table, text string) error {
	ends, err := endsOf(v, t)
	if err != nil {
		return err
	}
	flush, err := manifest.Version(v, t.ID)
	if err != nil {
		return fmt.Errorf("read manifest of %s: %w", t.QualifiedName(), err)
	}
	fresh := m.table == nil || len(m.table.Versions) != len(t.Versions)
	if !fresh && flush == m.manifest.Flush && maps.Equal(ends, m.ends) {
		m.position = v.Position()
		return m.locate(ctx, ms, v)
	}
	// A flush may have covered only some rows of a batch.
	fresh = fresh || flush != m.manifest.Flush && m.batches != nil
	s := &step{Mirrors: ms, view: v, old: m.state, next: m.state}
	s.next.table, s.next.ends, s.next.position = t, ends, v.Position()
	flushed := fresh || flush != m.manifest.Flush
	if flushed {
		if s.next.manifest, err = manifest.Read(v, t); err != nil {
			return fmt.Errorf("read manifest of %s: %w", t.QualifiedName(), err)
		}
		s.next.remote = slices.ContainsFunc(s.next.manifest.Files, ms.db.isRemote)
		if err := ms.db.ensure(ctx, s.next.manifest.Files); err != nil {
			return fmt.Errorf("get data files of %s: %w", t.QualifiedName(), err)
		}
		if err := m.checkFiles(ctx, ms.db, t, s.next.manifest.Files); err != nil {
			return fmt.Errorf("mirror %s: %w", t.QualifiedName(), err)
		}
		s.next.footers = m.checked
	}
	if err := m.move(s, func() error { return s.run(ctx, fresh, flushed, text) }); err != nil {
		return err
	}
	return m.locate(ctx, ms, v)
}

// move calls run in a transaction. When that is committed, s.next becomes the mirror's state.
func (m *mirror) move(s *step, run func() error) error {
	err := s.db.maintain(func(c *Conn) error {
		s.conn = c
		return c.transact(run)
	})
	if err != nil {
		s.release(&s.next, &s.old, s.db.dead.drop, s.db.batches.remove)
		return fmt.Errorf("mirror %s: %w", s.next.table.QualifiedName(), err)
	}
	m.state = s.next
	if s.next.deadNumber != s.old.deadNumber {
		m.reads.Store(0)
	}
	s.release(&s.old, &s.next, s.db.dead.retire, s.db.retireBatches)
	return nil
}

// release gives up the sets and batches of a state that another one does not have.
func (s *step) release(of, other *state, set, batches func(number int64)) {
	if of.deadNumber != other.deadNumber {
		set(of.deadNumber)
	}
	if of.goneNumber != other.goneNumber {
		set(of.goneNumber)
	}
	if of.batchNumber != other.batchNumber {
		batches(of.batchNumber)
	}
}

func endsOf(v *materializer.View, t *catalog.Table) (map[log.PartitionID]log.Offset, error) {
	ends := make(map[log.PartitionID]log.Offset, t.Partitions)
	for i := range t.Partitions {
		end, err := v.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)})
		if err != nil {
			return nil, fmt.Errorf("read end of %s: %w", t.QualifiedName(), err)
		}
		ends[log.PartitionID(i)] = end
	}
	return ends, nil
}

// run executes the step. fresh means that the tail is built anew, flushed that the manifest has
// changed.
func (s *step) run(ctx context.Context, fresh, flushed bool, text string) error {
	if fresh {
		s.next.batches, s.next.batchNumber, s.next.gone, s.next.goneNumber = nil, 0, nil, 0
	}
	much := s.waiting() >= s.db.tailRows
	view := fresh || flushed || much
	if view {
		if err := s.nextGeneration(ctx, fresh || much); err != nil {
			return err
		}
	}
	var replaced offsets
	var err error
	rows := 0
	if much {
		replaced, err = s.appendBatches(ctx, text)
	} else {
		replaced, rows, err = s.appendTail(ctx, fresh)
	}
	if err != nil {
		return err
	}
	if err := s.supersede(ctx, fresh, flushed, replaced); err != nil {
		return err
	}
	if err := s.buryBatched(replaced, much); err != nil {
		return err
	}
	if rows > 0 && !s.next.tailRows {
		s.next.tailRows, view = true, true
	}
	if s.next.deadNumber != s.old.deadNumber || s.next.goneNumber != s.old.goneNumber {
		view = true
	}
	if !view {
		return nil
	}
	return s.defineViews(ctx)
}

// nextGeneration creates a new tail after the manifest or the schema has changed, and drops the old
// one. Unless empty, it copies the rows that are still not flushed.
func (s *step) nextGeneration(ctx context.Context, empty bool) error {
	s.next.generation++
	sql := []string{createTail(s.next.tail(), s.next.table.Schema())}
	if !empty {
		sql = append(sql, fmt.Sprintf("INSERT INTO %s SELECT * FROM %s WHERE %s", internal(s.next.tail()), internal(s.old.tail()),
			s.unflushed()))
	}
	if s.old.table != nil {
		sql = append(sql, "DROP TABLE "+internal(s.old.tail()))
	}
	if err := s.conn.Exec(ctx, strings.Join(sql, ";\n")); err != nil {
		return err
	}
	s.next.tailRows = false
	if !empty {
		n, err := s.conn.Text(ctx, "SELECT count(*)::TEXT FROM (SELECT 1 FROM "+internal(s.next.tail())+" LIMIT 1)")
		if err != nil {
			return err
		}
		s.next.tailRows = n != "0"
	}
	return nil
}

// unflushed returns the SQL condition that selects the tail's rows that are in no data file.
func (s *step) unflushed() string {
	var terms []string
	for _, p := range slices.Sorted(maps.Keys(s.next.ends)) {
		terms = append(terms, fmt.Sprintf("_partition = %d AND _offset >= %d", p, s.next.manifest.Flushed[p]))
	}
	return strings.Join(terms, " OR ")
}

// appendTail adds the changes since the last step to the tail. It returns the offsets that they
// replaced and the number of rows that were added.
func (s *step) appendTail(ctx context.Context, fresh bool) (offsets, int, error) {
	w, err := newTailWriter(s.conn, s.next.tail(), s.next.table)
	if err != nil {
		return nil, 0, err
	}
	for _, p := range slices.Sorted(maps.Keys(s.next.ends)) {
		id := log.Partition{Table: s.next.table.ID, ID: p}
		from := s.next.manifest.Flushed[p]
		if !fresh {
			from = max(from, s.old.ends[p])
		}
		if err = w.copy(ctx, s.log, id, from, s.next.ends[p]); err != nil {
			break
		}
	}
	return w.replaced, w.rows, cmp.Or(err, w.app.close())
}

// supersede removes the rows that newer changes have replaced: it deletes them from the tail, or
// adds them to the dead set if they are flushed.
func (s *step) supersede(ctx context.Context, fresh, flushed bool, replaced offsets) error {
	below, above := replaced.split(s.next.manifest.Flushed)
	if s.next.batches != nil {
		_, above = above.split(s.next.batches.ends)
	}
	if err := removeRows(ctx, s.conn, s.next.tail(), above); err != nil {
		return err
	}
	s.next.replaced = offsets{}
	if !fresh {
		s.next.replaced.or(s.old.replaced)
	}
	s.next.replaced.or(replaced)
	if fresh || flushed {
		s.forget()
		below, _ = s.next.replaced.split(s.next.manifest.Flushed)
		below.or(offsets(s.next.manifest.Stored(s.next.table, s.next.manifest.Superseded)))
		s.next.dead, s.next.deadNumber, s.next.located = nil, 0, false
	}
	if below.count() > 0 {
		s.next.located = false
		s.next.dead = s.next.dead.with(below)
		var err error
		if s.next.deadNumber, err = s.db.dead.add(s.next.dead, int64(s.next.table.Partitions)); err != nil {
			return err
		}
	}
	return nil
}

// forget removes from replaced the offsets that the manifest lists as superseded.
func (s *step) forget() {
	for p, b := range s.next.manifest.Superseded {
		if mine := s.next.replaced[p]; mine != nil {
			mine.AndNot(b)
		}
	}
}
