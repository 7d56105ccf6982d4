package expr

import (
	"sync"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
)

// Cost is an amount of work and memory. A step is roughly a nanosecond, but costs are computed from
// the expression and its values and never measured, so they are the same on every machine.
type Cost struct{ Steps, Bytes int64 }

func (c Cost) plus(d Cost) Cost { return Cost{c.Steps + d.Steps, c.Bytes + d.Bytes} }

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

// The allowance of a row. Like the prices in price.go, these numbers decide what log entries do.
const (
	stepsPerRow  = 4096
	stepsPerByte = 256 // for each byte of input
	bytesPerByte = 32  // for each byte of input
	mostBytes    = 8   // times Allowance.Bytes, however large the input is
)

// Budget counts what expressions cost and ends them with TooExpensive before they exceed an
// Allowance. Once it is exceeded it stays so until Reset. A nil *Budget has no limit. A Budget is
// not safe for concurrent use.
type Budget struct {
	limit    Allowance
	spent    Cost  // steps since Reset, bytes since Over
	shared   int64 // steps left of limit.Steps
	own      int64 // steps left of the row's allowance; if negative, they are owed to shared
	room     int64 // bytes that the row may take
	exceeded bool
	worked   int64 // steps that were spent before it was exceeded

	row  Row
	read uint64 // bit i%64: column i of row has added to the allowance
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
func (b *Budget) Reset(a Allowance) { *b = Budget{limit: a, shared: a.Steps, room: a.Bytes} }

// Over begins the next row, and returns it in a form that makes programs charge b. What the
// previous row has left of its own allowance expires, so the size of one row does not influence
// whether another one fails. The result is valid until the next call of Over or Reset.
func (b *Budget) Over(row Row) Row {
	if b == nil {
		return row
	}
	b.shared += min(b.own, 0)
	b.row, b.read, b.own, b.room, b.spent.Bytes = row, 0, stepsPerRow, b.limit.Bytes, 0
	return b
}

// Column implements Row for the result of Over.
func (b *Budget) Column(i int) Value {
	v := b.row.Column(i)
	if v.str == "" && v.list == nil {
		return v
	}
	c := costOf(v)
	if bit := uint64(1) << (i & 63); b.read&bit == 0 {
		b.read |= bit
		b.Grant(int(c.Steps / stepsToPass))
	}
	if v.list != nil || v.kind == Blob { // reading has decoded or copied it
		b.take(Cost{Steps: c.Steps})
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
func (b *Budget) Spend(c Cost) error {
	if b == nil || b.take(c) {
		return nil
	}
	return b.err()
}

func (b *Budget) take(c Cost) bool {
	b.spent, b.own = b.spent.plus(c), b.own-c.Steps
	if b.own+b.shared < 0 || b.spent.Steps > b.limit.MaxSteps || b.spent.Bytes > b.room {
		if !b.exceeded {
			b.worked = b.spent.Steps - c.Steps
		}
		b.exceeded = true
	}
	return !b.exceeded
}

// Spent returns the steps that b has paid since Reset, and the bytes since Over.
func (b *Budget) Spent() Cost {
	if b == nil {
		return Cost{}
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

func (b *Budget) err() error {
	if b.spent.Bytes > b.room {
		return problem.New(problem.TooExpensive, "the expression needs too much memory: more than %s for one row", size.Bytes(b.limit.Bytes)).
			WithHint("build shorter texts and lists, or compute the value in the client")
	}
	return problem.New(problem.TooExpensive, "the expression needs too many steps").
		WithHint("simplify it, or apply it to fewer rows or shorter values at a time")
}

// run evaluates p over the current row.
func (b *Budget) run(p *Program) (_ Value, err error) {
	defer catch(&err)
	if !b.take(p.fixed) {
		return Value{}, b.err()
	}
	v, err := p.eval(b)
	if b.exceeded { // also if TRY has turned the error into NULL
		return Value{}, b.err()
	}
	return v, err
}

// spareBudgets are for evaluations whose callers give no Budget.
var spareBudgets = sync.Pool{New: func() any { return new(Budget) }}

// runAlone evaluates p with a default Budget of its own.
func runAlone(p *Program, row Row) (Value, error) {
	b, _ := spareBudgets.Get().(*Budget)
	b.Reset(AllowanceOf(DefaultSteps))
	b.Over(row)
	v, err := b.run(p)
	b.row = nil
	spareBudgets.Put(b)
	return v, err
}

// Compile is the function Compile, but charges b for compiling and for folding constants. The
// expressions of one statement share a Budget in this way.
func (b *Budget) Compile(n Node, fields []Field) (*Program, error) {
	return (&compiler{fields: fields, meter: meter{budget: b}}).compile(n, false)
}

// CompileFilter is the function CompileFilter, but charges b.
func (b *Budget) CompileFilter(n Node, fields []Field) (*Program, error) {
	return (&compiler{fields: fields, meter: meter{budget: b}}).compile(n, true)
}

// CompileStored is the function CompileStored, but charges b.
func (b *Budget) CompileStored(n Node, fields []Field) (*Program, error) {
	return (&compiler{fields: fields, stored: true, plainCasts: true, inexact: true, meter: meter{budget: b}}).compile(n, false)
}

// Constant is the function Constant, but charges b.
func (b *Budget) Constant(n Node) (Value, error) {
	if l, ok := n.(Literal); ok {
		return l.Value, nil
	}
	p, err := b.Compile(n, nil)
	switch {
	case err != nil:
		return Value{}, err
	case b == nil:
		return p.Eval(Values(nil))
	}
	return b.run(p)
}
