package dataflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// The kinds of aggregate, in the order of aggregateNames.
const (
	countKind = iota
	sumKind
	averageKind
	firstKind
)

var aggregateNames = []string{"count", "sum", "avg", "first"}

// aggregate is a compiled Aggregate.
type aggregate struct {
	op         *operator
	part       int // of the entries for its distinct or ordered values
	kind       int
	arg        int // -1 for count(*)
	order      ordering
	distinct   bool
	retracts   bool // its input can retract rows
	of, result expr.Type
}

// accumulator is the state of one aggregate in one group.
type accumulator struct {
	count int64
	sum   expr.Sum

	first     expr.Value // NULL if there are no rows
	key       []byte     // the sort key of first
	retracted bool       // first is gone, and key is a lower bound of the others
}

// AggregateType returns the result type of an aggregate function. No column can be a HUGEINT, so a
// sum of integers is a BIGINT.
func AggregateType(function string, of expr.Type) (expr.Type, error) {
	switch kind := slices.Index(aggregateNames, function); {
	case kind == countKind, kind == sumKind && (of.Kind.IsInteger() || of.Kind == expr.Bool):
		return expr.Type{Kind: expr.BigInt}, nil
	case kind == sumKind:
		return expr.SumType(of)
	case kind == averageKind:
		return expr.AverageType(of)
	case kind == firstKind:
		return of, nil
	}
	return of, fmt.Errorf("unknown aggregate %q", function)
}

func (c *compiler) aggregate(op *operator, i int, in []expr.Field) aggregate {
	spec := op.Aggregates[i]
	a := aggregate{
		op: op, part: i + 1, kind: slices.Index(aggregateNames, spec.Func), arg: -1,
		order: c.ordering(in, spec.Order), distinct: spec.Distinct, retracts: !op.appendOnly,
	}
	if spec.Arg != "" {
		var f expr.Field
		a.arg, f = c.column(in, spec.Arg)
		a.of = f.Type
	}
	result, err := AggregateType(spec.Func, a.of)
	a.result, c.err = result, cmp.Or(c.err, err)
	return a
}

func (a *aggregate) add(r *Run, group []byte, acc *accumulator, d *Delta, sortKey []byte) {
	switch {
	case a.arg >= 0 && d.Values[a.arg].IsNull():
	case a.kind == firstKind:
		a.addOrdered(r, group, acc, d, sortKey)
	case a.distinct && !a.isSole(r, group, d):
	case a.kind == countKind:
		acc.count += d.Weight
	default:
		acc.sum.Add(d.Values[a.arg], int(d.Weight))
	}
}

// isSole counts the value of d, and reports whether no other row of the group has it.
func (a *aggregate) isSole(r *Run, group []byte, d *Delta) bool {
	key := a.op.key(a.part, group, groupKey(nil, d.Values, a.arg))
	before, _ := binary.Varint(r.get(key))
	var raw []byte
	if before+d.Weight > 0 {
		raw = binary.AppendVarint(nil, before+d.Weight)
	}
	if a.retracts || before == 0 {
		r.set(key, before > 0, raw)
	}
	return before == 0 || raw == nil
}

func (a *aggregate) addOrdered(r *Run, group []byte, acc *accumulator, d *Delta, key []byte) {
	if slices.ContainsFunc(a.order, func(by sortColumn) bool { return d.Values[by.place].IsNull() }) {
		return
	}
	if a.retracts {
		r.track(a.op.key(a.part, group, key), d.Weight, expr.AppendValue(nil, d.Values[a.arg]))
	}
	if order := bytes.Compare(key, acc.key); d.Weight < 0 {
		acc.retracted = acc.retracted || order == 0
	} else if acc.first.IsNull() || order <= 0 {
		acc.first, acc.key, acc.retracted = d.Values[a.arg], bytes.Clone(key), false
	}
}

// settle replaces a retracted first value by the next one.
func (a *aggregate) settle(r *Run, group []byte, acc *accumulator) {
	if !acc.retracted {
		return
	}
	prefix, from := a.op.key(a.part, group, nil), a.op.key(a.part, group, acc.key)
	*acc = accumulator{}
	for _, e := range r.scan(from, storage.After(prefix), 1) {
		in := codec.Decoder{Src: e.Value}
		acc.first, acc.key = readValue(&in), e.Key[len(prefix):]
		intact(!in.Bad)
	}
}

func (a *aggregate) value(acc *accumulator) (expr.Value, error) {
	switch a.kind {
	case countKind:
		return expr.IntOf(expr.BigInt, acc.count), nil
	case averageKind:
		return acc.sum.Average(a.of), nil
	case sumKind:
		total, err := acc.sum.Total(a.of)
		if err != nil || total.IsNull() || a.result.Kind != expr.BigInt {
			return total, err
		}
		return expr.CastValue(total, a.result)
	}
	return acc.first, nil
}

func (a *aggregate) encode(dst []byte, acc *accumulator) []byte {
	switch a.kind {
	case countKind:
		return binary.AppendVarint(dst, acc.count)
	case firstKind:
		return expr.AppendValue(codec.AppendBytes(dst, acc.key), acc.first)
	}
	var buf [48]byte
	return codec.AppendBytes(dst, acc.sum.Append(buf[:0]))
}

func (a *aggregate) decode(in *codec.Decoder, acc *accumulator) {
	var err error
	switch a.kind {
	case countKind:
		acc.count = in.Varint()
	case firstKind:
		acc.key, acc.first = in.Bytes(), readValue(in)
	default:
		acc.sum, err = expr.DecodeSum(in.Bytes())
	}
	intact(err == nil)
}
