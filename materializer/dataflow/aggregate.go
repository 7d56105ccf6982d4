package dataflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/aggregate"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// first is the function behind min, max, arg_min and arg_max.
const first = "first"

// WideSum is the type of a sum of integers that may exceed a BIGINT.
var WideSum = datum.Type{Kind: datum.Decimal, Precision: 38}

// aggregator is a compiled Aggregate.
type aggregator struct {
	spec     flowplan.Aggregate
	op       *operator
	part     int  // of the entries for its distinct or ordered values
	arg      int  // -1 for count(*)
	when     int  // it ignores the rows in which this column is NULL; -1: none
	ordered  bool // the function is first, or collects
	collects bool
	added    bool // by an Extension
	variance bool // or a standard deviation
	order    ordering
	function aggregate.Func // unless ordered
	retracts bool           // its input can retract rows
	result   datum.Type
}

// accumulator is the state of one aggregate in one group.
type accumulator struct {
	aggregate.Tally
	gaps gaps

	first     datum.Value // NULL if there are no rows
	key       []byte      // the sort key of first
	retracted bool        // first is gone, and key is a lower bound of the others

	squares aggregate.RunningSum // for a variance
	size    int64                // of the collected elements
	changed int64                // the last transaction that has changed them
}

// AggregateType returns the result type of an aggregate function. No column can be a HUGEINT, so a
// sum of integers is a BIGINT.
func AggregateType(function string, of datum.Type) (datum.Type, error) {
	if function == first {
		return of, nil
	}
	f, err := aggregate.New(function, of, false)
	if f.Kind == aggregate.Sum && (of.Kind.IsInteger() || of.Kind == datum.Bool) {
		return datum.Type{Kind: datum.BigInt}, err
	}
	return f.Type, err
}

func (c *compiler) aggregate(op *operator, i int, in []datum.Field) aggregator {
	a := c.aggregator(op.Aggregates[i], in)
	a.op, a.part, a.retracts = op, i+1, !op.appendOnly
	a.added = op.isAdded(len(op.Keys) + i)
	return a
}

// aggregator compiles an aggregate. Without an operator, it can have neither an order nor DISTINCT.
func (c *compiler) aggregator(spec flowplan.Aggregate, in []datum.Field) aggregator {
	a := aggregator{spec: spec, arg: -1, collects: spec.Collects(), order: c.ordering(in, spec.Order)}
	a.ordered = a.collects || spec.Func == first
	var arg datum.Field
	if spec.Arg != "" {
		a.arg, arg = c.column(in, spec.Arg)
	}
	a.when = a.arg
	if spec.When != "" {
		a.when, _ = c.column(in, spec.When)
	}
	if a.collects {
		a.result = datum.Type{Kind: datum.BigInt}
		return a
	}
	if aggregate.IsVariance(spec.Func) {
		a.variance, spec.Func = true, "sum"
	}
	result, err := AggregateType(spec.Func, arg.Type)
	if !a.ordered {
		a.function, err = aggregate.New(spec.Func, arg.Type, spec.Distinct)
	}
	if spec.Wide {
		result = WideSum
	}
	a.result, c.err = result, cmp.Or(c.err, err)
	return a
}

func (a *aggregator) add(r *Run, group []byte, acc *accumulator, d *delta.Delta, sortKey []byte) {
	var v datum.Value
	if a.arg >= 0 {
		v = d.Values[a.arg]
	}
	switch {
	case acc.gaps.earlier != 0, a.when >= 0 && d.Values[a.when].IsNull():
	case a.misses(d):
		acc.gaps.rows += d.Weight
	case a.collects:
		a.addElement(r, group, acc, d, sortKey)
	case a.ordered:
		a.addOrdered(r, group, acc, d, sortKey)
	case a.variance:
		acc.Sum.Add(v, int(d.Weight))
		acc.squares.AddSquare(v.Float(), int(d.Weight))
	default:
		a.function.Add(&acc.Tally, v, d.Weight, func(value []byte) int64 {
			return a.recount(r, r.briefKey(a.op, a.part, group, shorten(value)), d.Weight)
		})
	}
}

// recount adds weight to the number of rows that have a distinct value, and returns the previous one.
func (a *aggregator) recount(r *Run, key []byte, weight int64) int64 {
	before, _ := binary.Varint(r.get(key))
	if before > 0 && !a.retracts {
		return before
	}
	var raw []byte
	if before+weight > 0 {
		raw = binary.AppendVarint(nil, before+weight)
	}
	r.set(key, before > 0, raw)
	return before
}

func (a *aggregator) addOrdered(r *Run, group []byte, acc *accumulator, d *delta.Delta, key []byte) {
	if a.spec.When == "" && slices.ContainsFunc(a.order, func(by sortColumn) bool { return d.Values[by.place].IsNull() }) {
		return
	}
	if a.retracts {
		r.track(r.briefKey(a.op, a.part, group, key), d.Weight, datum.AppendValue(nil, d.Values[a.arg]))
	}
	if order := bytes.Compare(key, acc.key); d.Weight < 0 {
		acc.retracted = acc.retracted || order == 0
	} else if acc.first.IsNull() && len(acc.key) == 0 || order <= 0 {
		acc.first, acc.key, acc.retracted = d.Values[a.arg], bytes.Clone(key), false
	}
}

// settle replaces a retracted first value by the next one.
func (a *aggregator) settle(r *Run, group []byte, acc *accumulator) {
	if !acc.retracted {
		return
	}
	prefix, from := a.op.key(a.part, group, nil), a.op.key(a.part, group, acc.key)
	*acc = accumulator{gaps: acc.gaps}
	for _, e := range r.scan(from, storage.After(prefix), 1) {
		in := codec.Decoder{Src: e.Value}
		acc.first, acc.key = delta.ReadValue(&in), e.Key[len(prefix):]
		delta.Intact(!in.Bad)
	}
}

func (a *aggregator) value(acc *accumulator) (datum.Value, error) {
	switch {
	case acc.gaps.exist():
		return unknownValue, nil
	case a.collects:
		return acc.listVersion()
	case a.ordered:
		return acc.first, nil
	case a.variance:
		return acc.Sum.Variance(a.spec.Func, &acc.squares), nil
	}
	v, err := a.function.Value(&acc.Tally)
	if err != nil || v.IsNull() || a.result.Kind == a.function.Type.Kind {
		return v, err
	}
	return datum.CastValue(v, a.result)
}

func (a *aggregator) encode(dst []byte, acc *accumulator) []byte {
	if a.added {
		dst = appendNumbers(dst, acc.gaps.numbers())
	}
	switch {
	case a.collects:
		return binary.AppendVarint(binary.AppendVarint(dst, acc.size), acc.changed)
	case a.variance:
		dst = codec.AppendBytes(dst, acc.squares.Append(nil))
	case a.ordered:
		return datum.AppendValue(codec.AppendBytes(dst, acc.key), acc.first)
	case a.function.Kind == aggregate.Count:
		return binary.AppendVarint(dst, acc.Count)
	}
	var buf [48]byte
	return codec.AppendBytes(dst, acc.Sum.Append(buf[:0]))
}

func (a *aggregator) decode(in *codec.Decoder, acc *accumulator) {
	if a.added {
		readNumbers(in, acc.gaps.numbers())
	}
	var err error
	switch {
	case a.collects:
		acc.size, acc.changed = in.Varint(), in.Varint()
	case a.ordered:
		acc.key, acc.first = in.Bytes(), delta.ReadValue(in)
	case a.function.Kind == aggregate.Count:
		acc.Count = in.Varint()
	case a.variance:
		acc.squares, err = aggregate.DecodeSum(in.Bytes())
		delta.Intact(err == nil)
		fallthrough
	default:
		acc.Sum, err = aggregate.DecodeSum(in.Bytes())
	}
	delta.Intact(err == nil)
}
