package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// host returns PostgreSQL's catalog for one read of the statement.
func (p *processor) host(ctx context.Context) duck.Host {
	o := p.options(p.visibleCatalog())
	return p.driver.inventories.Open(o.Catalog, p.server(ctx, o))
}

func (p *processor) server(ctx context.Context, o pgsql.Options) pgcatalog.Server {
	return pgcatalog.Server{
		Activity: p.driver.Activity, Started: p.driver.Started, Now: p.Now,
		Zone: p.zone(), Notation: o.Notation, DefaultPartitions: p.driver.DefaultPartitions, Size: p.driver.Descriptions.Size,
		Position: func(q *catalog.Sequence) (int64, bool, error) {
			at, err := p.driver.Sequences.Position(ctx, q)
			return at.Value, at.Called, err
		},
		Standalone: func(stored *catalog.StoredView) (string, error) {
			query, _, err := p.driver.Reads.Restate(ctx, o.Catalog.Catalog, stored)
			return query, err
		},
		Locks: func() ([]lock.Listed, error) { return p.listLocks(ctx) },
		ViewZone: func(v *catalog.StoredView) string {
			return pgsql.ViewZone(v, p.driver.viewOptions(o.Catalog.Catalog, v, o.Zone))
		},
		Grouping: func(query string) pgcatalog.Grouping { return pgsql.Grouping(query, forPrinting(o)) },
		Restate:  func(d pgcatalog.Definition) string { return pgsql.Restate(d, forPrinting(o)) },
	}
}

// forPrinting lets a caller who may read all definitions analyze those whose functions it may not call.
func forPrinting(o pgsql.Options) pgsql.Options {
	if o.Catalog.ReadsAll() {
		o.Catalog = new(*o.Catalog)
		o.Catalog.Caller.Admin = true
	}
	return o
}
