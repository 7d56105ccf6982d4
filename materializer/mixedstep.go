package materializer

import (
	"errors"
	"fmt"
	"iter"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// A batch is mixed if it has mutations of one Raft group together with companions from the first group; see
// package migration. This file has its evaluation, and mixedwriter.go its commit.

// Anchor returns the partition that determines the Raft group of a transaction: the first one that is no
// companion, or else the first one. known is the result for the earlier mutations, or nil. The error is
// NotAtomic if the mutations cannot be committed together.
func (m *Materializer) Anchor(known *log.Partition, ms []mutation.Mutation) (*log.Partition, error) {
	c, mixes := m.Catalog(), m.features.Active() >= feature.Conversions
	for i := 0; i < len(ms) && (known == nil || c.Groups() > 1); i++ {
		switch p := ms[i].Partition; {
		case known == nil:
			known = new(p)
		case mixes && migration.IsCompanion(c, p):
		case mixes && migration.IsCompanion(c, *known):
			known = new(p)
		case c.GroupOf(p) != c.GroupOf(*known):
			return nil, m.notAtomic(m.subjectIn(ms, *known), m.subjectIn(ms, p))
		}
	}
	return known, nil
}

// holder returns the group whose state has p. Only a Preview reads another group than its own.
func (s *step) holder(p log.Partition) *groupState {
	if s.preview != nil && !s.m.holds(p) {
		return s.m.all.groupState
	}
	return s.m
}

// mixedReader adds the companions to a reader of another group than the first.
type mixedReader struct {
	own   storage.Reader
	group *groupState
}

func (r mixedReader) of(name storage.PartitionName) storage.Reader {
	if p, ok := statekey.Owner(name); ok && !r.group.holds(p) {
		return r.group.all.backend
	}
	return r.own
}

// Value implements storage.Reader.
func (r mixedReader) Value(name storage.PartitionName, key []byte) ([]byte, error) {
	return r.of(name).Value(name, key)
}

// Scan implements storage.Reader.
func (r mixedReader) Scan(name storage.PartitionName, within storage.Range) iter.Seq2[storage.Entry, error] {
	return r.of(name).Scan(name, within)
}

// Values implements storage.ManyReader.
func (r mixedReader) Values(name storage.PartitionName, keys [][]byte, each func(i int, value []byte)) error {
	return storage.Values(r.of(name), name, keys, each)
}

// frozenCatalog stands for a pending migration in the result of a fenced batch. The IDs of large
// transactions are odd.
const frozenCatalog large.ID = 2

// freezeFeature rejects changes of the catalog, and further migrations, while a migration is pending.
type freezeFeature struct {
	apply.Base
	step *step
}

func isFreezable(t *catalog.Table) bool {
	return catalog.IsCatalogTable(t.ID) || t.ID == catalog.SystemCredentials || t.ID == catalog.SystemMigrations
}

// Check implements apply.Feature.
func (f *freezeFeature) Check(t *catalog.Table, c *row.Change) (*problem.Error, error) {
	s := f.step
	if s.preview != nil || s.m.id != 1 {
		return nil, nil
	}
	pending := c.Op == row.Updated
	if t.ID != catalog.SystemMigrations {
		at, err := s.partOf(s.catalog.TableByID(catalog.SystemMigrations), migration.PartitionOf(1))
		if err != nil {
			return nil, err
		}
		record, err := s.read(at, migration.KeyOf(1))
		if err != nil {
			return nil, err
		}
		pending = record != nil
	}
	if !pending {
		return nil, nil
	}
	return s.large.Block(frozenCatalog), nil
}

// Migrations returns the migrations in other Raft groups than the first, as far as this node has applied them.
func (m *Materializer) Migrations() *migration.Board { return m.migrations }

// publishMigrationLocked passes the stored Record of the group to the Board. It follows the catalog.
func (m *groupState) publishMigrationLocked() error {
	p := migration.PartitionOf(m.id)
	state, err := m.backend.Value(statekey.Rows(p.Table, p.ID), migration.KeyOf(m.id))
	if errors.Is(err, storage.ErrNotFound) {
		m.all.migrations.Publish(m.id, nil)
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the last migration: %w", err)
	}
	r, err := migration.Decode(m.Catalog(), state)
	if err == nil {
		m.all.migrations.Publish(m.id, r)
	}
	return err
}
