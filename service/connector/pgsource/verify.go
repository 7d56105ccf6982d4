package pgsource

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// VERIFY copies a table into the spool while it is still followed, so that both have its rows at one position. If
// their checksums differ, the table is set aside, and takes that copy.

// verification is the result of VERIFY for one table.
type verification struct {
	Epoch    uint64        `json:"epoch"`
	Position pglogrepl.LSN `json:"position"`
	Own      checksum      `json:"own"`
	Source   checksum      `json:"source"`
}

// checksum does not depend on the order of the rows.
type checksum struct {
	Rows int64  `json:"rows"`
	Sum  uint64 `json:"sum"`
}

// add adds the columns of a row that have a counterpart in the source.
func (c *checksum) add(r row.Row, places []int) {
	text := make([]byte, 0, 256)
	for _, place := range places {
		text = datum.AppendValue(text, r.Column(place))
	}
	sum := sha256.Sum256(text)
	c.Rows, c.Sum = c.Rows+1, c.Sum+binary.BigEndian.Uint64(sum[:])
}

func (t *table) lacksVerification(c *connector.Connector) bool {
	asked := max(c.Verifications[0], c.Verifications[t.Local])
	return asked > 0 && (t.Verified == nil || t.Verified.Epoch < asked) && t.Provided < asked
}

// startVerification compares some copies with their tables at the position that was reached.
func (a *applier) startVerification(ctx context.Context, copies []*tableCopy) error {
	if err := a.writeSeries(ctx); err != nil {
		return err
	}
	own := make([]*table, len(copies))
	for i, c := range copies {
		if own[i] = a.tables[c.Table.OID]; a.Materializer.AwaitLarge(ctx, own[i].Local) != nil {
			return ctx.Err()
		}
	}
	view, err := a.Materializer.View()
	if err != nil {
		return err
	}
	f, s, results := a.follower, a.copies.spool, make([]verification, len(copies))
	for i := range results {
		results[i] = verification{Epoch: a.Epoch, Position: a.reached}
	}
	err = a.startJob(ctx, copies, func(ctx context.Context) (err error) {
		for i := 0; err == nil && i < len(own); i++ {
			err = f.sum(ctx, view, s, own[i], &results[i])
		}
		return err
	}, func(ctx context.Context, a *applier) (err error) {
		for i := 0; err == nil && i < len(own); i++ {
			err = a.takeVerification(ctx, own[i], &results[i])
		}
		return err
	})
	if err != nil {
		view.Close()
		return err
	}
	a.job.release = func() { view.Close() }
	return nil
}

// sum computes the checksums of a table in a view and in the spool. A row that Kalam cannot store is a difference.
func (f *follower) sum(ctx context.Context, view *materializer.View, s *copystore.Spool, t *table, into *verification) error {
	v, err := f.newConverter(view.Catalog(), t, t.sentNames())
	if err != nil {
		return blame(t, err)
	}
	var places []int
	for i, c := range v.columns {
		if c != nil {
			places = append(places, v.places[i])
		}
	}
	for p := range log.PartitionID(v.local.Partitions) {
		for r, err := range view.Scan(v.local, p, storage.Range{}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			into.Own.add(r.Row, places)
		}
	}
	rows, err := emitRows(ctx, s, v, func(m mutation.Mutation) error {
		r, err := v.local.DecodeRow(m.Row)
		if err == nil {
			into.Source.add(r, places)
		}
		return err
	})
	if isRowError(err) {
		into.Source, err = checksum{Rows: int64(rows)}, nil
	}
	return err
}

// takeVerification stores the result for a table, unless another table of the source has taken its place.
func (a *applier) takeVerification(ctx context.Context, compared *table, found *verification) error {
	t := a.tables[compared.OID]
	if t == nil {
		return nil
	}
	s := t.state
	s.Verified = found
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	if err := a.put(a.x, t.with(s)); err != nil || found.Own == found.Source || !t.isFollowed() {
		return err
	}
	return a.absorb(ctx, needsCopy(t, "VERIFY has found a difference"))
}

// Await implements connector.Awaiter. It returns the result of VERIFY once the tables that differ are copied.
func (Kind) Await(ctx context.Context, c *connector.Change) (result.Table, error) {
	if c.Statement.Action != parse.VerifyConnector {
		return result.Table{}, nil
	}
	for clock.Sleep(ctx, 100*time.Millisecond) {
		all, _, err := loadTables(c.Materializer, c.Connector)
		if err != nil {
			return result.Table{}, err
		}
		if found, complete := verifiedRows(c, all); complete {
			return found, nil
		}
		if err := c.CheckRunning(); err != nil {
			return result.Table{}, err
		}
	}
	return result.Table{}, context.Cause(ctx)
}

// verifiedRows reports whether all tables that the statement concerns have a result.
func verifiedRows(c *connector.Change, all tables) (found result.Table, complete bool) {
	found.Columns = connectordef.VerifyColumns
	number := func(n int64) datum.Value { return datum.IntOf(datum.BigInt, n) }
	for _, t := range all.sorted() {
		own, v := c.Materializer.Catalog().TableByID(t.Local), t.Verified
		if own == nil || c.Verifications[0] != c.Epoch && c.Verifications[t.Local] != c.Epoch || t.Provided >= c.Epoch {
			continue
		}
		values := make([]datum.Value, len(found.Columns))
		values[0], values[1] = datum.TextOf(own.QualifiedName()), datum.TextOf("copied")
		switch {
		case t.Fault != nil && t.Fault.Epoch >= c.Epoch:
			values[1], values[len(values)-1] = datum.TextOf("stopped"), datum.TextOf(t.Fault.Message)
		case !t.isFollowed() || t.lacksVerification(c.Connector):
			return found, false
		case v.Own == v.Source:
			values[1] = datum.TextOf("equal")
		}
		if v != nil && v.Epoch >= c.Epoch {
			copy(values[2:], []datum.Value{
				number(v.Own.Rows), number(v.Source.Rows), datum.TextOf(fmt.Sprintf("%016x", v.Own.Sum)), datum.TextOf(fmt.Sprintf("%016x", v.Source.Sum)),
				datum.TextOf(v.Position.String()),
			})
		}
		found.Rows = append(found.Rows, values)
	}
	return found, true
}
