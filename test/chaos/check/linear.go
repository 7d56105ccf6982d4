package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"kalamlog.dev/kalam/test/chaos/history"
)

// searchTime limits the search for a linearization of one history. A search that times out counts
// as a violation.
const searchTime = 3 * time.Minute

// Registers checks that the operations on each row of the registers table are linearizable. It
// covers fresh reads, unconditional writes, and writes with an expected version. Writes with an
// unknown outcome are first looked up in the log. If such a write is absent, it had no effect, as
// Log has checked. If it is present, its version is known. Log checks the reads that may be stale.
func Registers(ops []history.Op, log history.Log) []Violation {
	where := map[string]int64{}
	for _, changes := range log {
		for o, c := range changes {
			where[c.Value] = int64(o)
		}
	}
	byKey := map[string][]porcupine.Operation{}
	for i := range ops {
		op := &ops[i]
		if op.Table != history.Registers {
			continue
		}
		if in, ok := registerOp(op, where); ok {
			byKey[op.Key] = append(byKey[op.Key], operation(op, in))
		}
	}
	var f findings
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		search(&f, "register linearizability", "row "+key, registerModel, byKey[key])
	}
	return f.done()
}

// register is the value and version of a row. The version is the offset of its last change, or -1
// if there is no row.
type register struct {
	value   string
	version int64
}

// registerInput is an operation with its result.
type registerInput struct {
	op      *history.Op
	version int64 // row version after a write
}

// registerOp returns the model input for an operation. It returns false if the operation had no
// effect or no response.
func registerOp(op *history.Op, where map[string]int64) (registerInput, bool) {
	in := registerInput{op: op}
	version, written := where[op.Value]
	switch {
	case op.Kind == history.Read:
		return in, op.Fresh && op.Outcome == history.OK
	case op.Outcome == history.Fail:
		return in, op.Kind == history.CAS && op.Code == codeConflict
	case !written:
		return in, op.Outcome == history.OK // acknowledged but lost: not linearizable
	}
	in.version = version
	return in, true
}

// codeConflict is the error code of a write whose expected version does not match the row.
const codeConflict = "version_conflict"

var registerModel = porcupine.Model{
	Init: func() any { return register{version: -1} },
	Step: func(state, input, _ any) (bool, any) {
		now, _ := state.(register)
		in, _ := input.(registerInput)
		switch op := in.op; {
		case op.Kind == history.Read:
			return now.version == op.Offset && (now.version < 0 || now.value == op.Value), now
		case op.Outcome == history.Fail:
			return now.version != op.Expect, now
		case op.Kind == history.CAS && now.version != op.Expect:
			return false, now
		}
		return in.version > now.version, register{in.op.Value, in.version}
	},
	DescribeOperation: describe,
}

// Appends checks that each partition of the events table is a linearizable log. An append returns
// the previous length, and a count returns the current length.
func Appends(ops []history.Op, log history.Log) []Violation {
	where := map[string]place{}
	for p, changes := range log {
		for o, c := range changes {
			where[c.Value] = place{p, int64(o)}
		}
	}
	byPartition := map[int32][]porcupine.Operation{}
	for i := range ops {
		op := &ops[i]
		if op.Table != history.Events {
			continue
		}
		at, written := where[op.Value]
		switch {
		case op.Kind == history.Count && op.Outcome == history.OK:
			byPartition[op.Partition] = append(byPartition[op.Partition], operation(op, appendInput{op, op.Offset}))
		case op.Kind == history.Insert && written && op.Outcome == history.OK:
			byPartition[op.Partition] = append(byPartition[op.Partition], operation(op, appendInput{op, op.Offset}))
		case op.Kind == history.Insert && written:
			byPartition[at.partition] = append(byPartition[at.partition], operation(op, appendInput{op, at.offset}))
		case op.Kind == history.Produce && written: // no position is returned, so a count may lag
			late := operation(op, appendInput{op, at.offset})
			late.Return = history.Never
			byPartition[at.partition] = append(byPartition[at.partition], late)
		}
	}
	var f findings
	for _, p := range slices.Sorted(maps.Keys(byPartition)) {
		search(&f, "log linearizability", fmt.Sprintf("partition %d", p), appendModel, byPartition[p])
	}
	return f.done()
}

type appendInput struct {
	op     *history.Op
	length int64 // length before an append, or the result of a count
}

var appendModel = porcupine.Model{
	Init: func() any { return int64(0) },
	Step: func(state, input, _ any) (bool, any) {
		length, _ := state.(int64)
		in, _ := input.(appendInput)
		if in.op.Kind == history.Count {
			return length == in.length, length
		}
		return length == in.length, length + 1
	},
	DescribeOperation: describe,
}

func operation(op *history.Op, input any) porcupine.Operation {
	return porcupine.Operation{Input: input, Call: op.Invoke, Return: op.Return}
}

func describe(input, _ any) string {
	switch in := input.(type) {
	case registerInput:
		return fmt.Sprintf("%s, version %d", name(in.op), in.version)
	case appendInput:
		return fmt.Sprintf("%s, length %d", name(in.op), in.length)
	}
	return ""
}

// search looks for a linearization of the operations under the model.
func search(f *findings, rule, what string, model porcupine.Model, ops []porcupine.Operation) {
	for i := range ops {
		// Each operation gets its own ID, because a client continues after an unknown outcome.
		ops[i].ClientId = i
	}
	result, info := porcupine.CheckOperationsVerbose(model, ops, searchTime)
	switch result {
	case porcupine.Ok:
	case porcupine.Unknown:
		f.add(rule, "%s: no answer within %v for %d operations", what, searchTime, len(ops))
	case porcupine.Illegal:
		f.add(rule, "%s: no order of its %d operations explains them; the longest one that does ends before: %s", what, len(ops), blocked(model, info, ops))
	}
}

// blocked describes the first operation that is missing from the longest partial linearization.
func blocked(model porcupine.Model, info porcupine.LinearizationInfo, ops []porcupine.Operation) string {
	var longest []int
	for _, partial := range info.PartialLinearizations()[0] {
		if len(partial) > len(longest) {
			longest = partial
		}
	}
	in := map[int]bool{}
	for _, i := range longest {
		in[i] = true
	}
	first := -1
	for i := range ops {
		if !in[i] && (first < 0 || cmp.Less(ops[i].Return, ops[first].Return)) {
			first = i
		}
	}
	if first < 0 {
		return "?"
	}
	return model.DescribeOperation(ops[first].Input, nil)
}
