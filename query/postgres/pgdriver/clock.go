package pgdriver

import (
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// fixedTime implements pgsql.Options.Clock.
func (p *processor) fixedTime() time.Time {
	p.volatile = true
	return time.UnixMicro(p.Now)
}

// withStatementTime makes statement_timestamp a constant in a transaction, where it differs from now.
// A definition keeps the call, because it is evaluated later.
func (p *processor) withStatementTime(o pgsql.Options, piece parse.Piece) pgsql.Options {
	if !slices.Contains([]string{"select", "with", "values", "insert", "update", "delete", "merge"}, piece.FirstWord()) {
		return o
	}
	others, now := o.Functions, datum.IntOf(datum.TimestampTZ, clock.Micros(p.driver.Clock))
	if p.Frame != nil {
		now = datum.IntOf(datum.TimestampTZ, p.Received)
	}
	o.Functions = func(name string) []pgfunc.Signature {
		if name != "statement_timestamp" {
			return others(name)
		}
		if p.volatile = true; p.Definitions == nil {
			return nil
		}
		return constantFunction(name+"() timestamptz", sqltree.Cast.With("TIMESTAMPTZ", sqltree.String.With(now.String())))
	}
	return o
}
