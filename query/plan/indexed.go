package plan

// Indexed is an expression of an index, or a conjunct of a partial index's condition. Its column occurs
// only in bounds and in requested orders, and never gets a value.
type Indexed struct {
	*Scalar
	Column   Column
	Conjunct bool
	Strict   bool // it is NULL for the row that an outer join adds
}

// Premise holds if Test is true for each value of a bound, in place of the bound's column. The values
// are constant during an execution.
type Premise struct {
	Of   *Bound
	Test *Scalar
}

// Membership is a condition that holds exactly if Value is among the constant values of a bound.
type Membership struct {
	Value *Scalar
	Among *Bound
}

// ExtendedPlace is like Place, but includes the places of s.Extension.
func (s *Scan) ExtendedPlace(c Column) (place int, ok bool) {
	for i, x := range s.Indexed {
		if x.Column == c {
			return len(s.Table.Schema().Columns) + i, true
		}
	}
	return s.Place(c)
}

func (s *Scan) uses() usage {
	u := usage{defines: append([]Column{}, s.Columns...)}
	for _, x := range s.Indexed {
		u.defines = append(u.defines, x.Column)
	}
	return u
}
