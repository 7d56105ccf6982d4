package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// KeyMap finds the address that a row of a table has in a Predecessor or a successor.
type KeyMap struct {
	to      *Table
	decoder row.Decoder // up to the last schema version that has all key columns of to
	places  []int
}

// NewKeyMap returns the KeyMap between two stored tables, or nil if from has never had the key columns of to.
func NewKeyMap(from, to *Table) *KeyMap {
	for i, s := range slices.Backward(from.Versions) {
		m := &KeyMap{to: to}
		for _, place := range to.Schema().Key {
			m.places = append(m.places, s.ColumnByID(to.Schema().Columns[place].ID))
		}
		if !slices.Contains(m.places, -1) {
			m.decoder = row.NewDecoder(from.Versions[:i+1])
			return m
		}
	}
	return nil
}

// Address returns the address for an encoded row, if its values are a valid key. m and raw may be nil.
func (m *KeyMap) Address(raw []byte) (at mutation.Address, ok bool) {
	if m == nil || len(raw) == 0 {
		return at, false
	}
	r, err := m.decoder.Decode(m.to, raw)
	if err != nil { // it was written after a key column was dropped
		return at, false
	}
	s, key := m.to.Schema(), make([]datum.Value, len(m.places))
	for i, place := range m.places {
		if key[i], err = datum.CastForColumn(r.Column(place), s.Columns[s.Key[i]].Type); err != nil || key[i].IsNull() {
			return at, false
		}
	}
	found, err := m.to.KeyMutation(mutation.Check, key)
	return found.Address(), err == nil
}
