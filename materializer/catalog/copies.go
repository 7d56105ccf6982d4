package catalog

import (
	"encoding/json"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// The positions of the columns of system.definitions.
const (
	copyTableColumn = iota
	copyOffsetColumn
	copyDefinitionColumn
)

// applyCopy stores the definition copy in row, or drops the table if the copy has no definition. It
// returns the table's ID.
func (c *Catalog) applyCopy(row []byte) (log.TableID, error) {
	if row == nil {
		return 0, problem.New(problem.Forbidden, "a copy of a definition cannot be removed")
	}
	r, err := c.TableByID(SystemDefinitions).DecodeRow(row)
	if err != nil {
		return 0, err
	}
	id := log.TableID(r.Column(copyTableColumn).Int())
	definition := r.Column(copyDefinitionColumn)
	if definition.IsNull() {
		c.tables.remove(id)
		c.dropped.Set(id, true)
		return id, nil
	}
	t := new(Table)
	if err := json.Unmarshal([]byte(definition.Str()), t); err != nil || t.ID != id || len(t.Versions) == 0 {
		return 0, problem.New(problem.InvalidDefinition, "a copy of a definition that does not decode").Because(err)
	}
	t.defined = log.Offset(r.Column(copyOffsetColumn).Int())
	t.Prepare()
	c.tables.put(t)
	return id, nil
}

// HasDropped reports whether the copies in c record that a table was dropped.
func (c *Catalog) HasDropped(id log.TableID) bool {
	dropped, _ := c.dropped.Get(id)
	return dropped
}

// CopyMutation returns the Upsert of a row of system.definitions, which is skipped if the stored
// row is newer. A nil definition marks the table as dropped.
func (c *Catalog) CopyMutation(id log.TableID, defined log.Offset, definition *Table) (mutation.Mutation, error) {
	text := expr.Value{}
	if definition != nil {
		raw, err := json.Marshal(definition)
		if err != nil {
			return mutation.Mutation{}, fmt.Errorf("encode definition of %s: %w", definition.QualifiedName(), err)
		}
		text = expr.JSONOf(string(raw))
	}
	at := expr.IntOf(expr.BigInt, int64(defined))
	m, err := c.TableByID(SystemDefinitions).RowMutation(mutation.Upsert, []expr.Value{expr.IntOf(expr.BigInt, int64(id)), at, text})
	m.Where, m.Miss = expr.Binary{Op: "<", L: expr.Column{Name: "defined"}, R: expr.Literal{Value: at}}, mutation.Skip
	return m, err
}

// HasCopy reports whether c has a copy of t that is at least as new, or knows that t was dropped.
func (c *Catalog) HasCopy(t *Table) bool {
	mine := c.TableByID(t.ID)
	return mine != nil && mine.defined >= t.defined || c.HasDropped(t.ID)
}

// IsStaleCopy reports whether copies has a table that c has dropped, as opposed to one whose
// creation this node has not applied yet.
func (c *Catalog) IsStaleCopy(id log.TableID, copies *Catalog) bool {
	return copies.TableByID(id) != nil && c.WasDropped(id)
}

// AwaitsDefinition reports whether err, an error from reading t, means only that t has never been
// written to. c is the catalog of the table's group, which receives the definition no later than
// the first write.
func (c *Catalog) AwaitsDefinition(t *Table, err error) bool {
	return errors.Is(err, storage.ErrNoPartition) && c.copies && c.TableByID(t.ID) == nil && !c.HasDropped(t.ID)
}

// NewCopies returns the initial catalog of a Raft group other than the first. Such a catalog holds
// copies of the definitions of the group's tables.
func NewCopies(groups int) *Catalog {
	c := New(groups)
	c.copies = true
	return c
}

// Join returns the catalog that readers see: c, which is the catalog of the first Raft group, with
// any newer definitions from the copies of the other groups. previous is the last result, or nil.
// changed lists the tables whose definitions may differ from those in previous.
func (c *Catalog) Join(copies []*Catalog, previous *Catalog, changed []log.TableID) *Catalog {
	all := c.clone()
	if previous != nil {
		all.tables = previous.tables.clone()
	}
	for _, other := range copies {
		all.version += other.version // so that it increases with every change
	}
	for _, id := range changed {
		all.tables.remove(id)
		if t := c.newest(copies, id); t != nil {
			all.tables.put(t)
		}
	}
	return all
}

// newest returns the newest definition of a table of c that any group has, or nil if the table was
// dropped.
func (c *Catalog) newest(copies []*Catalog, id log.TableID) *Table {
	t := c.TableByID(id)
	for _, other := range copies {
		if other.HasDropped(id) {
			return nil
		}
		if mine := other.TableByID(id); t != nil && mine != nil && mine.defined > t.defined {
			t = mine
		}
	}
	if group := log.GroupOf(log.Partition{Table: id}, len(copies)+1); t != nil && group > 1 {
		return t.markLagging(copies[group-2].TableByID(id))
	}
	return t
}
