package materializer

import (
	"errors"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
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
func (s *step) meet(t *catalog.Table, m *mutation.Raw, exists bool, e rowop.Effect) error {
	c := Contact{
		Address: mutation.Address{Partition: m.Partition, Key: string(m.Key)}, Table: t, Op: m.Op, Miss: m.Miss,
		Exists: exists, Changes: e.Op != 0, Refused: e.Refused != nil,
	}
	if m.Op == mutation.Check {
		c.Address, c.Exists = s.constraints.Conflicting(), true
	}
	if c.Partition.Table != t.ID || t.Kind == catalog.Stream {
		return nil
	}
	return s.preview.Meets(c)
}

// noteMissing keeps the part of a refusal that its encoding omits. p may be nil.
func (p *Preview) noteMissing(refused error) {
	if r, ok := errors.AsType[*rejection.Refusal](refused); ok && p != nil {
		p.missing = r.Parent
	}
}

// errorOf converts the results of fold in a Preview.
func (s *step) errorOf(refused []byte, err error) error {
	if refused == nil {
		return err
	}
	_, err = outcome.Decode(refused)
	if r, ok := errors.AsType[*rejection.Refusal](err); ok {
		r.Parent, s.preview.missing = s.preview.missing, nil
	}
	return err
}
