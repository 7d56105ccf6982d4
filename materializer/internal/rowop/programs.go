package rowop

import (
	"container/list"
	"encoding/binary"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// These bound the compiled expressions that apply remembers.
const (
	maxPrograms     = 1024
	maxProgramBytes = 32 << 20
)

// freeSteps is the cost up to which compiling is not charged to a batch. It is like that of
// applying a mutation.
const freeSteps = 4096

// programs is a least-recently-used memory of the expressions that apply has compiled: the same
// statements come again and again. Used from one goroutine. It cannot change what apply answers.
type programs struct {
	byKey map[string]*list.Element
	order *list.List // front: used last
	bytes int64      // of the programs in order
	key   []byte

	// The programs that the batch at work has paid for. They are kept whatever the LRU list drops.
	paid      map[string]*expr.Program
	paidBytes int64
}

type programEntry struct {
	key     string
	program *expr.Program
}

func (e *programEntry) size() int64 { return int64(len(e.key)) + e.program.Cost().Bytes }

func newPrograms() *programs {
	return &programs{byKey: map[string]*list.Element{}, order: list.New()}
}

// compile returns the program of an encoded expression over rows of t's newest schema, and what the
// batch has to pay for it. A batch pays at its first use of an expression, whether that was
// compiled before or not. The error is a *problem.Error, or a decoding error.
func (p *programs) compile(t *catalog.Table, encoded []byte, a meter.Allowance) (*expr.Program, datum.Cost, error) {
	p.key = binary.LittleEndian.AppendUint32(p.key[:0], uint32(t.ID))
	p.key = binary.LittleEndian.AppendUint32(p.key, t.Schema().Version)
	p.key = append(mutation.AppendFormat(p.key, a), encoded...) // another allowance may not suffice
	if program, ok := p.paid[string(p.key)]; ok {
		return program, datum.Cost{}, nil
	}
	entry, err := p.find(t, encoded, a)
	if err != nil {
		return nil, datum.Cost{}, err
	}
	cost := entry.program.Cost()
	if cost.Steps <= freeSteps {
		return entry.program, datum.Cost{}, nil
	}
	if p.paidBytes < a.Bytes {
		if p.paid == nil {
			p.paid = map[string]*expr.Program{}
		}
		p.paid[entry.key], p.paidBytes = entry.program, p.paidBytes+cost.Bytes
	}
	return entry.program, cost, nil
}

// find returns the entry of p.key, which it compiles if the LRU list does not have it.
func (p *programs) find(t *catalog.Table, encoded []byte, a meter.Allowance) (*programEntry, error) {
	if e, ok := p.byKey[string(p.key)]; ok {
		p.order.MoveToFront(e)
		return e.Value.(*programEntry), nil
	}
	node, err := expr.Decode(encoded)
	if err != nil {
		return nil, problem.New(problem.BadRequest, "an expression that does not decode").Because(err)
	}
	budget := unlimited
	if a != (meter.Allowance{}) {
		budget = meter.NewBudget(a)
	}
	program, err := expr.CompileStoredWithin(budget, node, t.Fields())
	if err != nil {
		return nil, err
	}
	entry := &programEntry{key: string(p.key), program: program}
	if entry.size() > maxProgramBytes/8 {
		return entry, nil
	}
	p.byKey[entry.key] = p.order.PushFront(entry)
	p.bytes += entry.size()
	for p.order.Len() > maxPrograms || p.bytes > maxProgramBytes {
		oldest := p.order.Remove(p.order.Back()).(*programEntry)
		delete(p.byKey, oldest.key)
		p.bytes -= oldest.size()
	}
	return entry, nil
}
