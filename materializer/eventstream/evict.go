package eventstream

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// These versions mark the Reencode mutations that move an event. No row has them.
const (
	evictVersion   = math.MaxInt64 - 4
	recallVersion  = math.MaxInt64 - 5
	abandonVersion = math.MaxInt64 - 6
)

// Evict returns a mutation that replaces an event in the state by its Locator. It does nothing unless
// the event is in a committed data file. It requires a batch without other operations.
func Evict(t *catalog.Table, p log.PartitionID, event []byte) mutation.Mutation {
	return mutation.Mutation{
		Op: mutation.Reencode, Partition: log.Partition{Table: t.ID, ID: p}, Schema: t.Schema().Version, Key: event, Version: evictVersion,
	}
}

// Recall returns the inverse of Evict. stored is the event as row.AppendStored encodes it. The mutation
// does nothing unless the event is still evicted, so it cannot bring a deleted event back.
func Recall(t *catalog.Table, p log.PartitionID, event, stored []byte) mutation.Mutation {
	m := Evict(t, p, append(codec.AppendBytes(nil, event), stored...))
	m.Version = recallVersion
	return m
}

// Abandon returns a mutation that removes the Locator of an event whose data file is lost. Views and
// subscribers do not learn of it.
func Abandon(t *catalog.Table, p log.PartitionID, event []byte, at log.Offset) mutation.Mutation {
	m := Evict(t, p, binary.AppendUvarint(codec.AppendBytes(nil, event), uint64(at)))
	m.Version = abandonVersion
	return m
}

// IsRecall reports whether m comes from Recall.
func IsRecall(m *mutation.Raw) bool { return m.Op == mutation.Reencode && m.Version == recallVersion }

// NeedsRow reports whether the outcome of a mutation of an event depends on the event's row.
func NeedsRow(op mutation.Op, miss mutation.OnMiss) bool {
	return op == mutation.Remove || op == mutation.Check && miss == mutation.Refuse
}

func blocksOf(step apply.Step, t *catalog.Table) (*apply.Partition, error) {
	const blocks log.PartitionID = 1<<16 - 3
	return step.OptionalPartition(log.Partition{Table: t.ID, ID: blocks}, statekey.Evicted(t.ID))
}

// EvictedAt is Locate during apply.
func EvictedAt(step apply.Step, t *catalog.Table, p log.PartitionID, event []byte) (_ log.Offset, found bool, _ error) {
	blocks, err := blocksOf(step, t)
	if err != nil {
		return 0, false, err
	}
	key, last := blockOf(p, event)
	raw, err := step.Read(blocks, key)
	if err != nil {
		return 0, false, err
	}
	return offsetIn(raw, last)
}

// Exists reports whether a table that evicts has the event with a key and an offset.
func Exists(step apply.Step, t *catalog.Table, p log.PartitionID, event []byte, at log.Offset) (bool, error) {
	if offset, found, err := EvictedAt(step, t, p, event); found || err != nil {
		return found && offset == at, err
	}
	_, offset, found, err := localAt(step, t, log.Partition{Table: t.ID, ID: p}, event)
	return found && offset == at, err
}

func localAt(step apply.Step, t *catalog.Table, p log.Partition, event []byte) (rows *apply.Partition, _ log.Offset, found bool, err error) {
	if rows, err = step.Partition(t, p); err != nil {
		return nil, 0, false, err
	}
	value, err := step.Read(rows, event)
	if value == nil || err != nil {
		return rows, 0, false, err
	}
	stored, _, err := row.DecodeStored(value)
	return rows, stored.Version, err == nil, err
}

// write is a value that the current batch stores, or deletes if it is nil.
type write struct {
	partition  storage.PartitionName
	key, value []byte
}

func (f *feature) set(p *apply.Partition, key, value []byte) {
	f.step.Stage(p, key, value)
	f.writes = append(f.writes, write{p.Name, key, value})
}

// move applies Evict, Recall or Abandon.
func (f *feature) move(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	switch {
	case !t.Evicts || int(m.Partition.ID) >= t.Partitions:
		return nil, nil
	case m.Version == evictVersion:
		return nil, f.evict(t, m)
	case m.Version == recallVersion:
		return f.recall(t, m)
	case m.Version == abandonVersion:
		return nil, f.abandon(t, m)
	}
	return nil, nil
}

func (f *feature) evict(t *catalog.Table, m *mutation.Raw) error {
	rows, offset, found, err := localAt(f.step, t, m.Partition, m.Key)
	if !found {
		return err
	}
	if flushed, err := logstart.FlushedEnd(f.step, m.Partition); err != nil || offset >= flushed {
		return err
	}
	f.set(rows, m.Key, nil)
	return f.changeBlock(t, m.Partition.ID, m.Key, func(b block, i int, last byte) block { return slices.Insert(b, i, slot{last, offset}) })
}

func (f *feature) recall(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	d := codec.Decoder{Src: m.Key}
	event := d.Bytes()
	stored, _, err := row.DecodeStored(d.Src)
	if err == nil {
		_, err = t.DecodeRow(stored.Raw)
	}
	if err != nil || d.Bad {
		return problem.New(problem.BadRequest, "a row that does not decode").Because(err), nil
	}
	if offset, found, err := EvictedAt(f.step, t, m.Partition.ID, event); !found || offset != stored.Version {
		return nil, err
	}
	rows, err := f.step.Partition(t, m.Partition)
	if err != nil {
		return nil, err
	}
	f.set(rows, event, bytes.Clone(d.Src))
	f.recalled(m.Partition, event)
	return nil, f.changeBlock(t, m.Partition.ID, event, withoutSlot)
}

func (f *feature) abandon(t *catalog.Table, m *mutation.Raw) error {
	d := codec.Decoder{Src: m.Key}
	event, at := d.Bytes(), log.Offset(d.Uvarint())
	if d.Bad || len(event) == 0 {
		return nil
	}
	if offset, found, err := EvictedAt(f.step, t, m.Partition.ID, event); !found || offset != at {
		return err
	}
	return f.changeBlock(t, m.Partition.ID, event, withoutSlot)
}

func withoutSlot(b block, i int, _ byte) block { return slices.Delete(b, i, i+1) }

// changeBlock replaces the block of an event. change gets the place at which the event is or belongs.
func (f *feature) changeBlock(t *catalog.Table, p log.PartitionID, event []byte, change func(b block, i int, last byte) block) error {
	blocks, err := blocksOf(f.step, t)
	if err != nil {
		return err
	}
	key, last := blockOf(p, event)
	raw, err := f.step.Read(blocks, key)
	b, damaged := decodeBlock(raw)
	if err = cmp.Or(err, damaged); err != nil {
		return err
	}
	i, _ := b.search(last)
	if n := len(f.writes) - 2; n >= 0 && f.writes[n].partition == blocks.Name && bytes.Equal(f.writes[n].key, key) {
		f.writes = slices.Delete(f.writes, n, n+1) // consecutive events share a block, which is stored once
	}
	f.set(blocks, key, change(b, i, last).encode())
	return nil
}
