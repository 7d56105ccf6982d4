// Package ddl plans changes of the catalog. An Editor collects the mutations of system tables, which the
// caller proposes as one batch. If a conflicting change is applied first, the batch is rejected with
// VersionConflict, and the statement is planned again with the newer catalog. The methods of Editor that
// return only an error take several steps, and end with Apply. An Alteration builds the next
// definition of one table.
//
// The package performs no I/O and checks no privileges. Times are in microseconds.
package ddl

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Editor collects the mutations of one batch. Its methods plan against Catalog, so they do not see
// each other's effects until Apply is called. It retains the first error, and most methods return the
// Editor so that calls can be chained. It is not safe for concurrent use.
type Editor struct {
	Catalog *catalog.Catalog // as of the last Apply

	mutations []mutation.Mutation
	applied   int // number of mutations that Catalog includes
	err       error
}

// Edit returns an Editor that starts from c.
func Edit(c *catalog.Catalog) *Editor { return &Editor{Catalog: c} }

// Add appends mutations that were planned elsewhere, or records the error of their planning.
func (e *Editor) Add(ms []mutation.Mutation, err error) *Editor {
	e.mutations = append(e.mutations, ms...)
	return e.check(err)
}

// Apply advances Catalog by the pending mutations, which it checks as the materializer will. It ignores
// those of users' tables, such as the build of a key.
func (e *Editor) Apply() error {
	for ; e.err == nil && e.applied < len(e.mutations); e.applied++ {
		if m := &e.mutations[e.applied]; m.Op != mutation.Patch && m.Op != mutation.Check && m.Partition.Table < catalog.FirstUserTable {
			next, _, err := catalogstore.Apply(e.Catalog, &row.Change{Partition: m.Partition, Key: m.Key, New: m.Row})
			e.Catalog, e.err = cmp.Or(next, e.Catalog), err
		}
	}
	return e.err
}

// Err returns the first error.
func (e *Editor) Err() error { return e.err }

// Result returns all mutations, or the first error.
func (e *Editor) Result() ([]mutation.Mutation, error) {
	if e.err != nil {
		return nil, e.err
	}
	return e.mutations, nil
}

// check records the first of errs that is not nil, unless e has already failed.
func (e *Editor) check(errs ...error) *Editor {
	e.err = cmp.Or(e.err, cmp.Or(errs...))
	return e
}

// last returns the latest mutation for modification. put and remove append one even if they fail.
func (e *Editor) last() *mutation.Mutation { return &e.mutations[len(e.mutations)-1] }

// put writes a row of a system table.
func (e *Editor) put(op mutation.Op, table log.TableID, values ...datum.Value) *Editor {
	m, err := e.Catalog.TableByID(table).RowMutation(op, values)
	return e.Add([]mutation.Mutation{m}, err)
}

// remove removes a row of a system table.
func (e *Editor) remove(table log.TableID, key ...datum.Value) *Editor {
	m, err := e.Catalog.TableByID(table).KeyMutation(mutation.Remove, key)
	return e.Add([]mutation.Mutation{m}, err)
}

// ifExists makes the latest removal succeed even if its row does not exist.
func (e *Editor) ifExists() *Editor {
	e.last().Miss = mutation.Skip
	return e
}

// entity is an object of package rights that is stored as a row.
type entity interface{ Row() ([]datum.Value, error) }

func (e *Editor) putEntity(op mutation.Op, table log.TableID, x entity) *Editor {
	values, err := x.Row()
	return e.check(err).put(op, table, values...)
}

// patch sets the columns in which next differs from old, if there are any. where may be nil.
func (e *Editor) patch(table log.TableID, old, next entity, where expr.Node) *Editor {
	before, errBefore := old.Row()
	after, errAfter := next.Row()
	t := e.Catalog.TableByID(table)
	key := len(t.Schema().Key) // the key of a system table is its first columns
	m, err := t.KeyMutation(mutation.Patch, before[:key])
	m.Where = where
	for i := key; i < len(before); i++ {
		if !bytes.Equal(datum.AppendValue(nil, before[i]), datum.AppendValue(nil, after[i])) {
			m.Set = append(m.Set, mutation.Assignment{Column: i, Expr: expr.Literal{Value: after[i]}})
		}
	}
	if m.Set != nil {
		e.mutations = append(e.mutations, m)
	}
	return e.check(errBefore, errAfter, err)
}

// encode returns a definition as a JSON value.
func (e *Editor) encode(definition any) datum.Value {
	raw, err := json.Marshal(definition)
	if err != nil {
		e.check(fmt.Errorf("encode definition: %w", err))
	}
	return datum.JSONOf(string(raw))
}

func columnEquals(name string, v datum.Value) expr.Node {
	return expr.Binary{Op: "=", L: expr.Column{Name: name}, R: expr.Literal{Value: v}}
}
