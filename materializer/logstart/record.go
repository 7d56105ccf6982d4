package logstart

import (
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Record is the start of a partition's log according to system.log_starts. Writing the row removes
// the earlier changes: retention writes it, and apply passes it on to the log of every node.
type Record struct {
	log.Start
	// Expired is the offset before which changes are not in data files either. This applies to rows
	// that a stream's TTL has removed, and to tables for which catalog.KeepsLog is false. It is at
	// most Offset.
	Expired log.Offset
}

// The columns of system.log_starts.
const (
	startTable = iota
	startPartition
	startOffset
	startIndex
	startExpired
)

// Row returns a row of system.log_starts. now is in microseconds.
func Row(p log.Partition, s Record, now int64) []datum.Value {
	return []datum.Value{
		datum.IntOf(datum.BigInt, int64(p.Table)), datum.IntOf(datum.Integer, int64(p.ID)), datum.IntOf(datum.BigInt, int64(s.Offset)),
		datum.IntOf(datum.BigInt, int64(s.Index)), datum.IntOf(datum.BigInt, int64(s.Expired)), datum.IntOf(datum.TimestampTZ, now),
	}
}

// Decode decodes a row of system.log_starts.
func Decode(r row.Row) (log.Partition, Record) {
	return log.Partition{Table: log.TableID(r.Column(startTable).Int()), ID: log.PartitionID(r.Column(startPartition).Int())}, Record{
		Start:   log.Start{Offset: log.Offset(r.Column(startOffset).Int()), Index: log.Index(r.Column(startIndex).Int())},
		Expired: log.Offset(r.Column(startExpired).Int()),
	}
}

// partitionKey returns the key of the row that a system table has for a partition.
func partitionKey(p log.Partition) ([]byte, error) {
	return row.EncodeKey(nil, []datum.Value{datum.IntOf(datum.BigInt, int64(p.Table)), datum.IntOf(datum.Integer, int64(p.ID))})
}

// Read returns the Record of p, which has only the FirstOffset of its table until retention trims it.
// home is the Raft group's partition of system.log_starts.
func Read(r storage.Reader, c *catalog.Catalog, home, p log.Partition) (Record, error) {
	if catalog.IsCatalogTable(p.Table) {
		return Record{}, nil
	}
	key, err := partitionKey(p)
	if err != nil {
		return Record{}, err
	}
	raw, err := r.Value(statekey.Rows(home.Table, home.ID), key)
	if errors.Is(err, storage.ErrNotFound) {
		return Record{Start: log.Start{Offset: c.FirstOffset(p.Table)}}, nil
	}
	if err != nil {
		return Record{}, fmt.Errorf("read start of table %d, partition %d: %w", p.Table, p.ID, err)
	}
	state, _, err := row.DecodeStored(raw)
	if err != nil {
		return Record{}, err
	}
	row, err := c.TableByID(catalog.SystemLogStarts).DecodeRow(state.Raw)
	if err != nil {
		return Record{}, err
	}
	_, s := Decode(row)
	return s, nil
}
