package produce

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"

	"kalamlog.dev/kalam/api/kafka/rowrecord"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
)

// screen separates the valid records of a commit from those that have become invalid. It reads the
// staged batches again for each pass, so that its memory does not hold their records. See DESIGN.md.
type screen struct {
	s      *Service
	commit *txn.Commit
	locked bool // the tables are locked, so their definitions cannot change

	batches  []heldBatch
	diverted map[stagedID][]int32 // the places of the records that are dead letters, in order
	letters  map[string]int       // their number by topic
	step     int                  // the number of rows that the next statement tries

	cascades bool            // a referential action has run
	stores   map[uint64]bool // by hash of the address: the last record for the row is no tombstone
}

const (
	maxStep = 4096

	// maxPasses bounds the passes in which a child may precede its parent. An invalid parent costs a pass
	// for each generation of its descendants.
	maxPasses = 32
)

var errTriggers = problem.New(problem.Unsupported, "a Kafka transaction cannot fire triggers or call functions").
	WithHint("use an idempotent producer without transactions")

// write commits the valid records through to, after it has written the others as dead letters.
func (c *screen) write(ctx context.Context, to Destination) (err error) {
	if c.batches, err = c.s.staged(ctx, c.commit.Transaction); err != nil {
		return err
	}
	if !c.locked && countRecords(c.batches) > maxEntryRows {
		return materializer.ErrOutgrown
	}
	screening := &constraint.Screening{Protects: c.protects}
	for passes, diverts := 1, false; ; passes++ {
		screening.Strict = screening.Strict || !diverts && passes > maxPasses
		clean, err := c.pass(ctx, to, screening, diverts)
		switch {
		case err != nil && !errors.Is(err, constraint.ErrSuspects):
			return err
		case c.cascades && c.stores == nil:
			if err := c.findStores(ctx); err != nil {
				return err
			}
		case err == nil && (clean || diverts):
			return to.Commit(ctx, c.commit.Header)
		default:
			diverts = err == nil
		}
	}
}

// pass gives all valid records to to, and reports whether there are no others. With diverts, it writes
// the others as dead letters.
func (c *screen) pass(ctx context.Context, to Destination, screening *constraint.Screening, diverts bool) (clean bool, _ error) {
	if err := to.Restart(screening); err != nil {
		return false, err
	}
	clean, c.step = true, maxStep
	for _, b := range c.batches {
		w, err := c.draft(ctx, b)
		if err == nil {
			err = c.addValid(ctx, to, w)
		}
		if err == nil && diverts && len(w.bad) > 0 {
			err = c.divert(to.Blocked(ctx), b, w)
		}
		if err != nil {
			return false, err
		}
		clean = clean && len(w.bad) == 0
	}
	return clean, to.Check(ctx)
}

// draft converts a batch to mutations with the current definitions. It omits the dead letters.
func (c *screen) draft(ctx context.Context, b heldBatch) (*rowWrite, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	w, err := c.s.readStaged(ctx, b)
	if err != nil {
		return nil, err
	}
	w.omitted = c.diverted[b.stagedID]
	if err := w.draft(ctx); err != nil {
		return nil, err
	}
	catalog, all := c.s.o.Materializer.Catalog(), w.batch.Mutations
	if !drafting.NeedsTriggers(catalog, all) {
		return w, nil
	}
	places := w.records
	w.batch.Mutations, w.records = nil, nil
	for i, place := range places {
		if drafting.NeedsTriggers(catalog, all[i:i+1]) {
			w.reject(place, errTriggers)
		} else {
			w.add(place, all[i])
		}
	}
	return w, nil
}

// addValid gives the rows of w to to, and notes those that it refuses. It halves a refused statement
// until one row remains. Statements then grow gradually, so the cost is linear for any number of faults.
func (c *screen) addValid(ctx context.Context, to Destination, w *rowWrite) error {
	all := w.batch.Mutations
	for done := 0; done < len(all); {
		rows := all[done:min(done+c.step, len(all))]
		switch err := to.Add(ctx, rows); {
		case err == nil:
			done, c.step = done+len(rows), min(c.step+len(rows), maxStep)
		case !isRowFault(err):
			return err
		case len(rows) > 1:
			c.step = len(rows) / 2
		default:
			w.reject(w.records[done], rowrecord.Explain(&rows[0], problem.As(err)))
			done, c.step = done+1, 1
		}
	}
	return nil
}

// divert writes the invalid records of a batch as dead letters. Later passes omit them.
func (c *screen) divert(ctx context.Context, b heldBatch, w *rowWrite) error {
	if err := c.commit.CheckUndecided(); err != nil { // the records may conflict with their own rows
		return err
	}
	w.bad.sort()
	if err := w.divertBad(ctx); err != nil {
		return err
	}
	places := c.diverted[b.stagedID]
	for _, bad := range w.bad {
		places = append(places, int32(bad.place))
	}
	slices.Sort(places)
	c.diverted[b.stagedID] = places
	c.letters[w.divertedTo] += len(w.bad)
	return nil
}

// logDiverted omits the reasons, because they can quote values.
func (c *screen) logDiverted() {
	for topic, records := range c.letters {
		c.s.o.Logger.Warn("kafka: a commit has set aside invalid records",
			"transactional_id", c.commit.Transaction.ID, "records", records, "topic", topic)
	}
}

var addressSeed = maphash.MakeSeed()

// protects reports whether a cascade would change a row that its last record stores. Producers reorder
// the batches of different partitions, so the intended result is unknown.
func (c *screen) protects(at mutation.Address) bool {
	c.cascades = len(c.batches) > 1
	return c.stores[maphash.Comparable(addressSeed, at)]
}

// findStores prepares protects. Most commits cause no cascade, and do not need it.
func (c *screen) findStores(ctx context.Context) error {
	stores := map[uint64]bool{}
	for _, b := range c.batches {
		w, err := c.draft(ctx, b)
		if err != nil {
			return err
		}
		for i := range w.batch.Mutations {
			m := &w.batch.Mutations[i]
			stores[maphash.Comparable(addressSeed, m.Address())] = m.Op != mutation.Remove
		}
	}
	c.stores = stores
	return nil
}
