package pgdriver

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// createLike runs a CREATE TABLE with LIKE clauses as the statements for which it stands.
func (p *processor) createLike(ctx context.Context, piece parse.Piece, out result.Sink) error {
	o := p.options(p.Catalog(p.driver.Materializer))
	statements, err := pgsql.ExpandLike(piece.Text(), o.Catalog, p.server(ctx, o))
	if err != nil {
		return err
	}
	pieces, err := parse.SplitVerbatim(strings.Join(statements, ";"))
	if err != nil {
		return session.Unnumbered(err)
	}
	last := len(pieces) - 1
	run := func() error {
		for _, piece := range pieces[:last] {
			if err := p.run(ctx, piece, nil, new(result.Buffer)); err != nil {
				return err
			}
		}
		return p.run(ctx, pieces[last], nil, out)
	}
	switch x := p.terms.Interactive(); {
	case x != nil:
		return x.Attempt(ctx, run)
	case last > 0:
		return write.ErrNeedsTransaction
	}
	return run()
}
