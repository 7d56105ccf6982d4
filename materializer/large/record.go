package large

import (
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// ID identifies a transaction. It is random, and never 0.
type ID uint64

// Record is the replicated state of an unfinished transaction. Its slices are never modified.
type Record struct {
	ID    ID         `json:"id"`
	Node  log.NodeID `json:"node"`  // that commits it
	Began log.Index  `json:"began"` // its first entry
	Rows  int        `json:"rows"`  // per step

	Written []log.TableID `json:"written,omitempty"`
	Read    []log.TableID `json:"read,omitempty"` // tables that must only stay the same
	Kept    []log.TableID `json:"kept,omitempty"` // those of Written with Table.KeepsKeys

	Chunks  int       `json:"chunks,omitempty"`  // staged so far
	Decided log.Index `json:"decided,omitempty"` // the entry of its decision
	Space   int64     `json:"space,omitempty"`   // the estimated bytes that all steps write

	// Exposed tells that the decision has made changes that no span hides, such as definitions.
	Exposed bool `json:"exposed,omitempty"`
	// Omitted is set only during a restore; see Board.Omit. Key is then the idempotency key.
	Omitted bool   `json:"omitted,omitempty"`
	Key     []byte `json:"key,omitempty"`

	Chunk   int   `json:"chunk,omitempty"`   // the next one to apply
	Skip    int   `json:"skip,omitempty"`    // the applied mutations of that chunk
	Applied int64 `json:"applied,omitempty"` // mutations, and rows that were added to keys

	Builds    []Build         `json:"builds,omitempty"`
	Partition log.PartitionID `json:"partition,omitempty"` // of the next row of Builds[0]
	From      []byte          `json:"from,omitempty"`      // the lower bound of its key

	Group log.GroupID `json:"-"`
}

// Build lists the keys that a transaction adds to a table.
type Build struct {
	Table log.TableID `json:"table"`
	Keys  []uint32    `json:"keys"`
}

// Storage returns the name of the storage partition that holds the chunks.
func (r *Record) Storage() storage.PartitionName { return statekey.Staged(r.Began, uint64(r.ID)) }

// Writes reports whether the transaction changes rows or keys of a table.
func (r *Record) Writes(id log.TableID) bool { return slices.Contains(r.Written, id) }

// Keeps reports whether the transaction writes a table, but keeps its referenced values.
func (r *Record) Keeps(id log.TableID) bool { return slices.Contains(r.Kept, id) }

// MayRemove reports whether the transaction may remove referenced values of a table.
func (r *Record) MayRemove(id log.TableID) bool { return r.Writes(id) && !r.Keeps(id) }

// Fences reports whether other writers of a table must wait.
func (r *Record) Fences(id log.TableID) bool { return r.Writes(id) || slices.Contains(r.Read, id) }

// Blocks reports whether an operation on a table must wait.
func (r *Record) Blocks(op mutation.Op, id log.TableID) bool {
	switch op {
	case mutation.FillIndex, mutation.Advance: // they follow any change of rows
		return false
	case mutation.Check, mutation.Redefine:
		return r.Decided != 0 && r.Writes(id)
	default:
		return r.Fences(id)
	}
}

// accepts reports whether a command has an effect in the current phase.
func (r *Record) accepts(k kind) bool {
	switch {
	case r.Omitted:
		return k == revoke
	case r.Decided != 0:
		return k == advance
	}
	return k == stage || k == decide || k == discard
}

// Records is an immutable list of transactions, in the order in which they began.
type Records []*Record

func (all Records) find(id ID) *Record {
	if i := slices.IndexFunc(all, func(r *Record) bool { return r.ID == id }); i >= 0 {
		return all[i]
	}
	return nil
}

func (all Records) without(matches func(*Record) bool) Records {
	return slices.DeleteFunc(slices.Clone(all), matches)
}

// with adds r, or replaces its earlier version.
func (all Records) with(r *Record) Records {
	if i := slices.Index(all, all.find(r.ID)); i >= 0 {
		return slices.Replace(slices.Clone(all), i, i+1, r)
	}
	return append(slices.Clip(all), r)
}

var recordsKey = []byte{statekey.MetaLarge}

// Load reads the records of a Raft group.
func Load(from storage.Reader, group log.GroupID) (all Records, _ error) {
	raw, err := from.Value(statekey.Meta, recordsKey)
	if errors.Is(err, storage.ErrNotFound) {
		return nil, nil
	}
	if err == nil {
		err = decode(raw, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("read large transactions: %w", err)
	}
	for _, r := range all {
		r.Group = group
	}
	return all, nil
}

func (all Records) store(b storage.Batch) {
	if len(all) == 0 {
		b.Delete(statekey.Meta, recordsKey)
	} else {
		b.Put(statekey.Meta, recordsKey, encode(all))
	}
}
