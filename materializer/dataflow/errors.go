package dataflow

import (
	"encoding/binary"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// Limits of the list of errors. Progress.Errors also counts the errors that are not listed.
const (
	maxListed    = 1000
	maxErrorText = 400
)

// RowError describes a row that is left out of the result.
type RowError struct {
	Source  int    // of the row, or -1 if it is a group or a joined row
	ID      []byte // of the row
	Values  string // the columns that the failed operator had, as a possibly truncated JSON array
	Message string
	Time    int64
}

// reject lists a row for which op has failed. Its retraction fails too, which clears the entry.
func (r *Run) reject(op *operator, d *delta.Delta, cause error) {
	key := append(binary.AppendUvarint([]byte{keyError}, uint64(op.label)), d.ID...)
	r.Errors += d.Weight
	r.budget--
	switch {
	case d.Weight < 0 && r.store.Get(key) != nil:
		r.store.Set(key, nil)
		r.listed--
	case d.Weight > 0 && r.listed < maxListed:
		message := cause.Error()
		if p := problem.As(cause); p != nil {
			message = p.Message
		}
		raw := binary.AppendVarint(binary.AppendVarint(nil, int64(op.origin)), r.Now)
		raw = codec.AppendBytes(raw, truncate(string(datum.AppendJSON(nil, datum.ListOf(unknownAsNull(d.Values))))))
		r.store.Set(key, codec.AppendBytes(raw, truncate(message)))
		r.listed++
	}
}

func truncate(s string) string {
	if len(s) > maxErrorText {
		s = s[:maxErrorText] + "..."
	}
	return strings.ToValidUTF8(s, "")
}

// ListErrors returns the listed errors in a store.
func ListErrors(store *apply.Ordered) (all []RowError, _ error) {
	for _, e := range store.Scan([]byte{keyError}, []byte{keyError + 1}, maxListed) {
		key, d := codec.Decoder{Src: e.Key[1:]}, codec.Decoder{Src: e.Value}
		key.Uvarint()
		all = append(all, RowError{ID: key.Src, Source: int(d.Varint()), Time: d.Varint(), Values: string(d.Bytes()), Message: string(d.Bytes())})
		if d.Bad {
			return nil, delta.ErrDamaged
		}
	}
	return all, store.Err()
}
