package materializer

import (
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Contact describes how a Preview has evaluated a mutation or a referential action on a row.
type Contact struct {
	mutation.Address
	Table *catalog.Table
	Op    mutation.Op // Check stands for the row whose unique value ON CONFLICT has found
	Miss  mutation.OnMiss

	Exists, Changes, Refused bool
}

// meet calls Preview.Meets.
func (s *step) meet(t *catalog.Table, m *mutation.Raw, exists bool, e effect) error {
	c := Contact{
		Address: mutation.Address{Partition: m.Partition, Key: string(m.Key)}, Table: t, Op: m.Op, Miss: m.Miss,
		Exists: exists, Changes: e.op != 0, Refused: e.refused != nil,
	}
	if m.Op == mutation.Check {
		c.Address, c.Exists = s.constraints.Conflicting(), true
	}
	if c.Partition.Table != t.ID || t.Kind == catalog.Stream {
		return nil
	}
	return s.preview.Meets(c)
}
