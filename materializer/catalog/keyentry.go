package catalog

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Evaluator computes an encoded expression for a row of t.
type Evaluator func(t *Table, encoded []byte, r *row.Row) (datum.Value, error)

// KeyValue is the value of a key in one row.
type KeyValue struct {
	Parts []datum.Value

	// Prefix is the encoding of Parts, with which the row's entry starts. It is nil if the row has no
	// entry, because of a NULL or the key's condition.
	Prefix []byte
}

// End returns the end of the range of the entries that have the value v.
func (v KeyValue) End() []byte {
	if len(v.Parts) == 0 {
		return storage.After(v.Prefix)
	}
	return row.After(v.Prefix, v.Parts[len(v.Parts)-1].Kind())
}

// ValueOf returns the value of k in r, which may be nil. Only expressions need eval.
func (t *Table) ValueOf(k *Key, r *row.Row, eval Evaluator) (v KeyValue, err error) {
	if r == nil {
		return v, nil
	}
	if k.Where != nil {
		if holds, err := eval(t, k.Where, r); err != nil || holds.IsNull() || !holds.Bool() {
			return v, err
		}
	}
	v.Parts = make([]datum.Value, len(k.Parts))
	for i, p := range k.Parts {
		if p.Expr == nil {
			v.Parts[i] = r.Column(t.Schema().ColumnByID(p.Column))
		} else if v.Parts[i], err = eval(t, p.Expr, r); err != nil {
			return KeyValue{}, err
		}
	}
	for _, i := range k.trims() {
		v.Parts[i] = row.TrimSpaces(v.Parts[i])
	}
	if k.NullsEqual || !slices.ContainsFunc(v.Parts, datum.Value.IsNull) {
		v.Prefix, err = EncodeParts(v.Parts)
	}
	return v, err
}

func (k *Key) trims() []int {
	if k.References == nil {
		return nil
	}
	return k.References.Trims
}

// EncodeParts encodes values as an index does, followed by a hash of whatever an index would omit.
func EncodeParts(parts []datum.Value) (dst []byte, err error) {
	var omitted []byte
	dst = make([]byte, 0, 48)
	for i, v := range parts {
		start := len(dst)
		if i < MaxIndexedColumns {
			dst, err = AppendIndexed(dst, v)
		}
		switch {
		case err != nil, i < MaxIndexedColumns && len(dst)-start < MaxIndexedText:
		case v.IsNull():
			omitted = append(omitted, indexedNull)
		default:
			omitted, err = row.AppendKeyColumn(append(omitted, indexedValue), v)
		}
		if err != nil {
			return nil, err
		}
	}
	if omitted != nil {
		sum := sha256.Sum256(omitted)
		dst = append(dst, sum[:]...)
	}
	return dst, nil
}

// Entry returns the entry of the row with a value of k, a partition and a primary key.
func (k *Key) Entry(v KeyValue, p log.PartitionID, key []byte) storage.Entry {
	e := storage.Entry{Key: v.Prefix, Value: append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(key)), uint16(p)), key...)}
	if len(key) >= MaxIndexedKey {
		sum := sha256.Sum256(key)
		key = slices.Concat(key[:MaxIndexedKey-len(sum)], sum[:])
	}
	if !k.IsStrict() {
		e.Key = slices.Concat(v.Prefix, key)
	}
	return e
}

// Holder returns the row that the value of a key's entry refers to.
func (t *Table) Holder(entry []byte) mutation.Address {
	return mutation.Address{Partition: log.Partition{Table: t.ID, ID: log.PartitionID(binary.BigEndian.Uint16(entry))}, Key: string(entry[2:])}
}

// IsReadable reports whether readers may look rows up in the entries of k.
func (t *Table) IsReadable(k *Key) bool {
	return k.Guard == nil && !t.keysLag && !t.private && len(k.Parts) <= MaxIndexedColumns && k.trims() == nil
}

// KeyIndexes returns the keys of t that readers can use like indexes. They lack the rows with NULL.
func (t *Table) KeyIndexes() (all []*Index) {
	for _, k := range t.Keys {
		if t.IsReadable(k) && k.IsPlain() {
			all = append(all, k.asIndex())
		}
	}
	return all
}

// KeysLag reports whether this node may lack entries of the keys of t.
func (t *Table) KeysLag() bool { return t.keysLag }

// lacksKey reports whether t, a copy that may be nil, does not have the complete key k yet.
func (t *Table) lacksKey(k *Key) bool {
	own := t.KeyByID(k.ID)
	return k.Guard == nil && (own == nil || own.Guard != nil || own.Unproven && !k.Unproven)
}
