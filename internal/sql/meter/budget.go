// Package meter limits the work and memory of expressions, identically on every replica.
package meter

import (
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Allowance defines a Budget. Each row also brings an allowance of its own, in proportion to the
// values that are read from it, so that cheap expressions work on any number of rows.
type Allowance struct {
	Steps    int64 // that all rows share after they have used their own
	MaxSteps int64 // of all rows together, including their own
	Bytes    int64 // of the values that are computed for one row, in addition to its own
}

// DefaultSteps is the Steps of the Allowance that applies where no other is given.
const DefaultSteps = 1 << 26

// AllowanceOf returns the usual Allowance with a number of shared steps.
func AllowanceOf(steps int64) Allowance {
	return Allowance{Steps: steps, MaxSteps: 32 * steps, Bytes: 32 << 20}
}

// The allowance of a row. Like the prices of functions, these numbers decide what log entries do.
const (
	StepsPerRow  = 4096
	stepsPerByte = 256 // for each byte of input
	bytesPerByte = 32  // for each byte of input
	mostBytes    = 8   // times Allowance.Bytes, however large the input is
)

// Budget counts what expressions cost and ends them with TooExpensive before they exceed an
// Allowance. Once it is exceeded it stays so until Reset. A nil *Budget has no limit. A Budget is
// not safe for concurrent use.
type Budget struct {
	limit    Allowance
	spent    datum.Cost // steps since Reset, bytes since Over
	shared   int64      // steps left of limit.Steps
	own      int64      // steps left of the row's allowance; if negative, they are owed to shared
	room     int64      // bytes that the row may take
	exceeded bool
	worked   int64 // steps that were spent before it was exceeded

	row  datum.Row
	read uint64 // bit i%64: column i of row has added to the allowance

	// Variables is the stack of the values that the running expressions have bound.
	Variables []datum.Value
}

// NewBudget returns a Budget of which nothing is spent.
func NewBudget(a Allowance) *Budget {
	b := new(Budget)
	b.Reset(a)
	return b
}

// DefaultBudget returns a Budget of DefaultSteps.
func DefaultBudget() *Budget { return NewBudget(AllowanceOf(DefaultSteps)) }

// Reset makes b a Budget of which nothing is spent.
func (b *Budget) Reset(a Allowance) {
	*b = Budget{limit: a, shared: a.Steps, room: a.Bytes, Variables: b.Variables}
}

// Over begins the next row, and returns it in a form that makes programs charge b. What the
// previous row has left of its own allowance expires, so the size of one row does not influence
// whether another one fails. The result is valid until the next call of Over or Reset.
func (b *Budget) Over(row datum.Row) datum.Row {
	if b == nil {
		return row
	}
	b.shared += min(b.own, 0)
	b.row, b.read, b.own, b.room, b.spent.Bytes = row, 0, StepsPerRow, b.limit.Bytes, 0
	return b
}

// Row returns the argument of the last call of Over.
func (b *Budget) Row() datum.Row { return b.row }

// Column implements Row for the result of Over.
func (b *Budget) Column(i int) datum.Value {
	v := b.row.Column(i)
	if v.RawString() == "" && v.RawList() == nil {
		return v
	}
	c := datum.CostOf(v)
	if bit := uint64(1) << (i & 63); b.read&bit == 0 {
		b.read |= bit
		b.Grant(int(c.Steps / datum.StepsToPass))
	}
	if v.RawList() != nil || v.Kind() == datum.Blob { // reading has decoded or copied it
		b.Take(datum.Cost{Steps: c.Steps})
	}
	return v
}

// Grant adds the allowance for n bytes of input to that of the current row.
func (b *Budget) Grant(n int) {
	if b != nil {
		b.own += int64(n) * stepsPerByte
		b.room = min(b.room+int64(n)*bytesPerByte, mostBytes*b.limit.Bytes)
	}
}

// Spend charges b for work that is about to be done. If it fails, the work must not be done.
func (b *Budget) Spend(c datum.Cost) error {
	if b == nil || b.Take(c) {
		return nil
	}
	return b.Err()
}

// Take is Spend for a Budget that is not nil. It reports whether the work may be done.
func (b *Budget) Take(c datum.Cost) bool {
	b.spent, b.own = b.spent.Plus(c), b.own-c.Steps
	if b.own+b.shared < 0 || b.spent.Steps > b.limit.MaxSteps || b.spent.Bytes > b.room {
		if !b.exceeded {
			b.worked = b.spent.Steps - c.Steps
		}
		b.exceeded = true
	}
	return !b.exceeded
}

// Spent returns the steps that b has paid since Reset, and the bytes since Over.
func (b *Budget) Spent() datum.Cost {
	if b == nil {
		return datum.Cost{}
	}
	return b.spent
}

// Worked returns the steps that b has paid since Reset, without those that it has refused.
func (b *Budget) Worked() int64 {
	if b.Exceeded() {
		return b.worked
	}
	return b.Spent().Steps
}

// Exceeded reports whether b has refused some work.
func (b *Budget) Exceeded() bool { return b != nil && b.exceeded }

// Err returns the error of an exceeded Budget.
func (b *Budget) Err() error {
	if b.spent.Bytes > b.room {
		return problem.New(problem.TooExpensive, "the expression needs too much memory: more than %s for one row", size.Bytes(b.limit.Bytes)).
			WithHint("build shorter texts and lists, or compute the value in the client")
	}
	return problem.New(problem.TooExpensive, "the expression needs too many steps").
		WithHint("simplify it, or apply it to fewer rows or shorter values at a time")
}
