package materializer

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/rowtest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

var rewrite = flag.Bool("rewrite", false, "rewrite testdata/formats.txt")

// TestFormats compares what the encoders write with testdata/formats.txt. Data directories hold
// these bytes: a difference needs a new format version whose decoder reads the old one.
func TestFormats(t *testing.T) {
	var out strings.Builder
	add := func(name string, raw []byte) { fmt.Fprintf(&out, "%s: %s\n", name, hex.EncodeToString(raw)) }
	table := rowtest.EveryType(t)
	values := sampleValues()
	encoded, err := row.Encode(nil, table.Schema(), values)
	if err != nil {
		t.Fatal(err)
	}
	add("row", encoded)
	for i, c := range table.Schema().Columns {
		if key, err := row.EncodeKey(nil, values[i:i+1]); err == nil {
			add("key "+c.Type.String(), key)
			p, err := (&catalog.Table{Kind: catalog.Shared, Partitions: 1000, Versions: []*row.Schema{rowtest.KeySchema(c.Type)}}).PartitionOf(values[i : i+1])
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&out, "partition of that among 1000: %d\n", p)
		}
	}
	add("batch", mutation.EncodeBatch(sampleBatch()))
	add("change", row.AppendChange(nil, &row.Change{Op: row.Updated, Offset: 9, Previous: 4, HasPrevious: true, Batch: 3, Key: []byte("key"), Old: []byte("old"), New: []byte("new")}))
	add("state", row.AppendStored(nil, 5, -6, []byte("row")))
	add("checkpoint", appendCheckpoint(nil, checkpoint{Checkpoint: log.Checkpoint{Index: 7, Timestamp: 8}, group: 1, catalog: 9}))
	applied := outcome.AppendApplied(nil, []mutation.Applied{{Done: true, Partition: log.Partition{Table: 1000, ID: 2}, Offset: 300}, {}})
	add("applied", applied)
	add("refusal", outcome.AppendRefused(nil, problem.New(problem.NotNull, "m").WithHint("h"), &rejection.Refusal{Mutation: 1, Key: "(1)", Version: mutation.AnyVersion}))

	plain := datum.TypeOfKind(datum.Decimal).AsColumn()
	long, _ := datum.ParseOwn("-0.123456789010", plain) // NULL would fail below
	encoded, _ = row.Encode(nil, rowtest.KeySchema(plain), []datum.Value{long})
	add("row with own digits", encoded)
	add("key with own digits", rowtest.MustKey(t, []datum.Value{long}))
	add("value with own digits", datum.AppendValue(nil, long))
	add("batch that keeps digits", mutation.EncodeBatch(&mutation.Batch{KeepsDigits: true, Revision: 7}))

	path := filepath.Join("testdata", "formats.txt")
	if *rewrite {
		if err := os.WriteFile(path, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, []byte(out.String())) {
		t.Errorf("the formats have changed:\n%s\nwant:\n%s", out.String(), want)
	}
}

// TestOlderFormats reads what earlier versions wrote.
func TestOlderFormats(t *testing.T) {
	raw, err := hex.DecodeString("010b6964656d706f74656e63792a0000000000000003616e6e0301e8070102026b3103726f777b02026b3201020a0105012d02016e0104020a0105013e02016e010400ac0204e9070200026b33")
	if err != nil {
		t.Fatal(err)
	}
	want := sampleBatch()
	want.IdempotencyLimits = mutation.IdempotencyLimits{}.OrDefault()
	if got, err := mutation.DecodeBatch(raw); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("batch %+v, %v", got, err)
	}
}

// sampleValues are a value of each type, in the order of rowtest.EveryType.
func sampleValues() []datum.Value {
	return []datum.Value{
		big(-2), datum.BoolOf(true), datum.IntOf(datum.SmallInt, -300), datum.IntOf(datum.Integer, 70000), big(1 << 40), datum.FloatOf(datum.Real, 1.5),
		datum.FloatOf(datum.Double, -2.25), datum.DecimalOf(0, 12345, 2), datum.DecimalOf(1, 2, 5), str("te\x00xt"), datum.BlobOf([]byte{0, 1, 255}),
		datum.IntOf(datum.Date, 20000), datum.IntOf(datum.Time, 1), datum.IntOf(datum.Timestamp, -1), datum.IntOf(datum.TimestampTZ, 1_700_000_000_000_000),
		datum.UUIDOf([16]byte{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}), datum.JSONOf(`{"a":1}`),
		datum.ListOf([]datum.Value{datum.IntOf(datum.Integer, 1), {}}),
		{},
	}
}

func sampleBatch() *mutation.Batch {
	home := log.Partition{Table: 1000, ID: 2}
	return &mutation.Batch{IdempotencyKey: "idempotency", Fingerprint: 42, Caller: "ann", Mutations: []mutation.Mutation{
		{Op: mutation.Insert, Partition: home, Schema: 1, Key: []byte("k1"), Row: []byte("row"), Version: mutation.AnyVersion},
		{
			Op: mutation.Patch, Partition: home, Schema: 1, Key: []byte("k2"), Version: 300, Miss: mutation.Skip, Where: op(">", column("n"), lit(big(0))),
			Set: []mutation.Assignment{{Column: 2, Expr: op("-", column("n"), lit(big(1)))}},
		},
		{Op: mutation.Remove, Partition: log.Partition{Table: 1001}, Schema: 2, Key: []byte("k3"), Version: mutation.AnyVersion},
	}}
}
