package read

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// The limits of the rows that an inverted index passes to DuckDB.
const (
	maxMatches    = 20_000
	maxMatchBytes = 16 << 20
)

// matches returns a subquery for the rows of a scan that an inverted index finds, so that DuckDB need not
// test each document. It returns "" if there are many, or if the table has changed since the snapshot.
// Hidden rows must not decide on which visible ones DuckDB evaluates the query.
func (p *Plan) matches(ctx context.Context, c *call.Call, snap *snapshot, s scan) (string, error) {
	t := s.table
	if snap.state == nil || s.where == nil || s.listed || s.full && !s.fullForDigits || t.IsMaterialized() || !slices.ContainsFunc(t.Indexes, (*catalog.Index).IsInverted) ||
		snap.policies.condition(s) != nil || hidesOtherUsers(c, t) {
		return "", nil
	}
	v, err := snap.state.View()
	if err != nil {
		return "", err
	}
	defer v.Close()
	where := p.condition(c, s)
	paths := PathsTo(ctx, v.Catalog(), predicate.Of(t, where, ""), where)
	if len(paths) != 1 || paths[0].Search == nil || !snap.Agrees(v, t) || access.Count(v, paths, maxMatches) > maxMatches {
		return "", nil
	}
	rows, complete, err := copyRows(v, paths[0])
	if !complete {
		return "", err
	}
	return snap.StoreRows(ctx, t, s.columns(), rows)
}

func copyRows(v *materializer.View, path *access.Path) (rows []row.Change, complete bool, _ error) {
	size := 0
	for r, err := range path.Rows(v, false) {
		size += len(r.Raw)
		if err != nil || size > maxMatchBytes {
			return nil, false, err
		}
		rows = append(rows, row.Change{Op: row.Inserted, New: r.Raw})
	}
	return rows, true, nil
}
