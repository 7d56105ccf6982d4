package mutation

import (
	"math"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log"
)

// drawAnyMutation generates a mutation for codec tests. It need not be semantically valid.
func drawAnyMutation(t *rapid.T) Mutation {
	m := Mutation{
		Op:        rapid.SampledFrom([]Op{Insert, Upsert, Patch, Remove}).Draw(t, "op"),
		Partition: log.Partition{Table: log.TableID(rapid.Uint32Range(1, 3).Draw(t, "table")), ID: log.PartitionID(rapid.Uint16().Draw(t, "partition"))},
		Schema:    rapid.Uint32Range(1, 3).Draw(t, "schema"),
		Key:       drawBytes(t, "key"),
		Version:   rapid.SampledFrom([]int64{AnyVersion, 0, 1, math.MaxInt64}).Draw(t, "version"),
		Miss:      rapid.SampledFrom([]OnMiss{Refuse, Skip}).Draw(t, "miss"),
	}
	switch m.Op {
	case Insert, Upsert:
		m.Row = drawBytes(t, "row")
	case Patch:
		for range rapid.IntRange(1, 3).Draw(t, "assignments") {
			m.Set = append(m.Set, Assignment{Column: rapid.IntRange(0, 1000).Draw(t, "column"), Expr: op("+", column("n"), lit(big(1)))})
		}
	case Remove:
	}
	if rapid.Bool().Draw(t, "where") {
		m.Where = op("=", column("n"), lit(str(drawText(t, "text"))))
	}
	return m
}

func drawBatch(t *rapid.T) *Batch {
	b := &Batch{IdempotencyKey: drawText(t, "key"), Fingerprint: rapid.Uint64().Draw(t, "fingerprint"), Caller: drawText(t, "caller"), Mutations: []Mutation{}}
	if b.IdempotencyKey != "" {
		b.IdempotencyLimits = IdempotencyLimits{Keys: rapid.IntRange(1, 1<<30).Draw(t, "keys"), Age: time.Duration(rapid.Int64Range(1, 1<<50).Draw(t, "age")) * time.Microsecond}
	}
	for range rapid.IntRange(0, 5).Draw(t, "mutations") {
		b.Mutations = append(b.Mutations, drawAnyMutation(t))
	}
	return b
}

func TestBatchRoundTrip(t *testing.T) {
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		b := drawBatch(t)
		got, err := DecodeBatch(EncodeBatch(b))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, b) {
			t.Fatalf("got %+v, want %+v", got, b)
		}
	})
}

func FuzzDecodeBatch(f *testing.F) {
	batches := rapid.Custom(drawBatch)
	for i := range 20 {
		f.Add(EncodeBatch(batches.Example(i)))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		b, err := DecodeBatch(raw)
		if err != nil {
			return
		}
		again, err := DecodeBatch(EncodeBatch(b))
		if err != nil || len(again.Mutations) != len(b.Mutations) {
			t.Fatalf("a decoded batch does not encode: %v", err)
		}
	})
}

func drawBytes(t *rapid.T, label string) []byte {
	return rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, label)
}

func str(s string) datum.Value { return datum.TextOf(s) }

func column(n string) expr.Node { return expr.Column{Name: n} }

func lit(v datum.Value) expr.Node { return expr.Literal{Value: v} }

func op(o string, l, r expr.Node) expr.Node {
	return expr.Binary{Op: o, L: l, R: r}
}

func drawText(t *rapid.T, label string) string {
	return rapid.OneOf(rapid.StringOfN(rapid.RuneFrom([]rune{0, 1, 'a', 'b', 0x7f, 'ä', '世'}), 0, 6, -1), rapid.StringN(0, 40, -1)).Draw(t, label)
}

func big(i int64) datum.Value { return datum.IntOf(datum.BigInt, i) }
