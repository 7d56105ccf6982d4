package pgsource

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/write/connectortx"
	"kalamlog.dev/kalam/service/connector"
)

// growthError reports a value for which a plain numeric column must first get more decimal places.
type growthError struct {
	oid   uint32
	local *catalog.Table
	cause *problem.Error
	final error // if that fails
}

func (e *growthError) Error() string { return e.cause.Error() }

// outcome returns the error of an attempt that has left the table as grown.
func (e *growthError) outcome(grown *catalog.Table, err error) error {
	if connector.IsFinal(err) || err == nil && grown.Schema().Version == e.local.Schema().Version {
		return &tableError{oid: e.oid, fault: e.final}
	}
	return err
}

// grow changes a committed table. No transaction may be open, because it would hold the table.
func (f *follower) grow(ctx context.Context, e *growthError) error {
	return e.outcome(f.Engine.Grow(ctx, e.local, e.cause))
}

// uncommittedGrowth returns the growthError in err if only the current transaction has that form of its table.
func (f *follower) uncommittedGrowth(err error) *growthError {
	e, ok := errors.AsType[*growthError](err)
	if !ok {
		return nil
	}
	if committed := f.Materializer.Catalog().TableByID(e.local.ID); committed != nil && committed.Schema().Version == e.local.Schema().Version {
		return nil
	}
	return e
}

// growIn is grow within a transaction.
func (f *follower) growIn(ctx context.Context, x *connectortx.Transaction, e *growthError) error {
	cause := e.cause.On(problem.Object{Schema: e.local.Namespace, Table: e.local.Name, Column: e.cause.Column})
	err := f.definer(x).atomically(ctx, func() error { return x.Grow(ctx, cause) })
	return e.outcome(x.Catalog().TableByID(e.local.ID), err)
}
