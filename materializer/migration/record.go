// Package migration has the parts of a commit that changes the catalog, in the first Raft group, together
// with rows of another group: the division of its batch, the rows that record its progress, and what a node
// knows of them. It performs no I/O. See DESIGN.md.
package migration

import (
	"cmp"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Record is the only row of a Raft group in catalog.SystemMigrations. In the first group, it is the pending
// migration. In any other, it is the last verdict, and has only ID and Committed.
type Record struct {
	ID        string // random
	Committed bool

	Group    log.GroupID // that decides
	Node     log.NodeID  // that commits
	Previous string      // the ID of the verdict that the next one must replace, or ""
	Changes  []byte      // the encoded batch for the first group
}

// PartitionOf returns the partition that has the Record of a group.
func PartitionOf(g log.GroupID) log.Partition {
	return log.Partition{Table: catalog.SystemMigrations, ID: log.PartitionID(g - 1)}
}

// KeyOf returns the key of the Record of a group.
func KeyOf(g log.GroupID) []byte {
	key, _ := row.EncodeKey(nil, []datum.Value{partitionValue(g)}) // every integer has an encoding
	return key
}

func partitionValue(g log.GroupID) datum.Value { return datum.IntOf(datum.Integer, int64(g-1)) }

// Decode reads a value of the state.
func Decode(c *catalog.Catalog, state []byte) (*Record, error) {
	stored, _, err := row.DecodeStored(state)
	if err != nil {
		return nil, fmt.Errorf("decode a migration: %w", err)
	}
	r, err := c.TableByID(catalog.SystemMigrations).DecodeRow(stored.Raw)
	if err != nil {
		return nil, fmt.Errorf("decode a migration: %w", err)
	}
	return &Record{
		ID: r.Column(1).Str(), Committed: r.Column(2).Bool(), Group: log.GroupID(r.Column(3).Int()), Node: log.NodeID(r.Column(4).Int()),
		Previous: r.Column(5).Str(), Changes: []byte(r.Column(6).Str()),
	}, nil
}

// store returns the Upsert of r in a group.
func (r *Record) store(c *catalog.Catalog, in log.GroupID, where expr.Node, miss mutation.OnMiss) (mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemMigrations).RowMutation(mutation.Upsert, []datum.Value{
		partitionValue(in), datum.TextOf(r.ID), datum.BoolOf(r.Committed), datum.IntOf(datum.Integer, int64(r.Group)),
		datum.IntOf(datum.BigInt, int64(r.Node)), datum.TextOf(r.Previous), datum.BlobOf(r.Changes),
	})
	m.Where, m.Miss = where, miss
	return m, err
}

func hasID(id string) expr.Node {
	return expr.Binary{Op: "=", L: expr.Column{Name: "id"}, R: expr.Literal{Value: datum.TextOf(id)}}
}

// Prepare returns the mutation that makes r the pending migration.
func (r *Record) Prepare(c *catalog.Catalog) (mutation.Mutation, error) {
	return r.store(c, 1, nil, mutation.Refuse)
}

// Commit returns the mutations that decide r. They are refused if another verdict precedes them. prepared
// is the entry of Prepare.
func (r *Record) Commit(c *catalog.Catalog, prepared log.Part) ([]mutation.Mutation, error) {
	verdict, err := (&Record{ID: r.ID, Committed: true}).store(c, r.Group, hasID(r.Previous), mutation.Refuse)
	fence, errFence := c.FenceMutation(catalog.Fence{Kind: catalog.MigrationFence, Group: r.Group, Needs: prepared})
	return []mutation.Mutation{verdict, fence}, cmp.Or(err, errFence)
}

// Abort returns the mutations after which Commit is refused. The last one is done only if r has been committed.
func (r *Record) Abort(c *catalog.Catalog) ([]mutation.Mutation, error) {
	verdict, err := (&Record{ID: r.ID}).store(c, r.Group, hasID(r.Previous), mutation.Skip)
	isCommitted := expr.Binary{Op: "AND", L: hasID(r.ID), R: expr.Column{Name: "committed"}}
	probe, errProbe := (&Record{ID: r.ID, Committed: true}).store(c, r.Group, isCommitted, mutation.Skip)
	return []mutation.Mutation{verdict, probe}, cmp.Or(err, errProbe)
}

// Remove returns the mutations that release the catalog. The first one is refused unless r is pending.
// decided is the entry of the verdict, or zero if none was proposed.
func (r *Record) Remove(c *catalog.Catalog, decided log.Part) ([]mutation.Mutation, error) {
	m, err := c.TableByID(catalog.SystemMigrations).KeyMutation(mutation.Remove, []datum.Value{partitionValue(1)})
	m.Where, m.Miss = hasID(r.ID), mutation.Refuse
	if err != nil || decided.Index == 0 {
		return []mutation.Mutation{m}, err
	}
	fence, err := c.FenceMutation(catalog.Fence{Kind: catalog.MigrationFence, Group: 1, Needs: decided})
	return []mutation.Mutation{m, fence}, err
}
