package read

import (
	"context"
	"iter"
	"maps"
	"regexp"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
)

// maxUndone is the number of changes of a table that a query on keys and indexes may undo in memory.
const maxUndone = 50_000

// rewind hides the changes in env.View that a lagging view of p lacks.
func (r *shortRead) rewind(ctx context.Context, p *Plan) error {
	rewinds, err := p.align.Align(ctx, r.env.View.Position())
	if err != nil || len(rewinds) == 0 {
		return err
	}
	if err := p.checkPolicyTables(ctx, slices.Values(r.policies)); err != nil {
		return err
	}
	if slices.ContainsFunc(p.Tables, r.env.Changes.Has) || p.planner.catalog.IsPrivate() {
		return fallback("a materialized view lags, and the transaction has changes")
	}
	r.env.Changes, r.rewound = access.NewPending(new(mutation.Batch), r.env.State, 0), true
	for _, w := range rewinds {
		if w.Len() > maxUndone || w.Table.Kind == catalog.Stream {
			return fallback("a materialized view lacks too many changes")
		}
		for c, err := range w.Undo(p.mayReadMetadata()) {
			if err != nil {
				return err
			}
			r.env.Changes.Overlay(&c)
		}
	}
	return nil
}

// rewind hides the changes in snap that a lagging view of p lacks.
func (p *Plan) rewind(ctx context.Context, snap *snapshot) error {
	rewinds, err := p.align.Align(ctx, snap.Position)
	if len(rewinds) > 0 {
		err = p.checkPolicyTables(ctx, maps.Values(snap.policies))
	}
	for _, w := range rewinds {
		for _, t := range p.Tables { // they have the definitions of the transaction
			if err == nil && t.ID == w.Table.ID {
				err = snap.Rewind(ctx, t, w.Ends, w.Undo(p.mayReadMetadata()))
			}
		}
	}
	return err
}

// checkPolicyTables forbids rewinding if a table that the policies read has changed during the query. A
// new membership would otherwise reveal rows that were replaced before it began.
func (p *Plan) checkPolicyTables(ctx context.Context, policies iter.Seq[*policy.Bound]) error {
	for b := range policies {
		for _, s := range b.Sets {
			if err := p.align.CheckUnchanged(ctx, s.Table); err != nil {
				return err
			}
		}
	}
	return nil
}

var metadataColumn = regexp.MustCompile(`(?i)\b_(timestamp|op)\b`)

// mayReadMetadata reports whether p may use a system column that the log omits for a replaced row.
func (p *Plan) mayReadMetadata() bool {
	return metadataColumn.MatchString(p.Text) ||
		slices.ContainsFunc(p.Views, func(v *catalog.StoredView) bool { return metadataColumn.MatchString(v.Query) })
}
