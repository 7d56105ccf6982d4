package tableschema

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// names are those of random columns: some are no names in Avro and Protobuf, or equal there.
var names = []string{"id", "body", "größe", "a b", "a_b", "aB", "1st", "message", "_", "\"", "Id", "x\ny", "optional", "日本", "long", "bytes"}

// random makes types and values of every kind that a column can have.
type random struct{ *rand.Rand }

func (r random) column() datum.Type {
	t := datum.Type{Kind: datum.Kind(1 + r.IntN(int(datum.List)))}
	switch t.Kind {
	case datum.Decimal:
		t.Precision = uint8(1 + r.IntN(38))
		t.Scale = uint8(r.IntN(int(t.Precision) + 1))
	case datum.List:
		t.Elem = new(r.column())
	default:
	}
	return t
}

func (r random) integer(bits int) int64 {
	return int64(r.Uint64()) >> (64 - bits) >> r.IntN(bits)
}

func (r random) float() float64 {
	return []float64{0, 1.5, -2.25, 1e300, 1e-7, math.NaN(), math.Inf(1), math.Inf(-1), r.NormFloat64()}[r.IntN(9)]
}

func (r random) text() string {
	return []string{"", "x", "a\"b\\", "日本\n", strings.Repeat("long", 50), "\x00", "null", "{}"}[r.IntN(8)]
}

func (r random) value(t datum.Type) datum.Value {
	switch t.Kind {
	case datum.Bool:
		return datum.BoolOf(r.IntN(2) == 0)
	case datum.SmallInt:
		return datum.IntOf(t.Kind, r.integer(16))
	case datum.Integer:
		return datum.IntOf(t.Kind, r.integer(32))
	case datum.BigInt:
		return datum.IntOf(t.Kind, r.integer(64))
	case datum.Real:
		return datum.FloatOf(t.Kind, float64(float32(r.float())))
	case datum.Double:
		return datum.FloatOf(t.Kind, r.float())
	case datum.Decimal:
		digits := make([]byte, 1+r.IntN(int(t.Precision)))
		for i := range digits {
			digits[i] = '0' + byte(r.IntN(10))
		}
		text := strings.Repeat("0", int(t.Precision)-len(digits)) + string(digits)
		point := len(text) - int(t.Scale)
		v, err := datum.CastValue(datum.TextOf([]string{"", "-"}[r.IntN(2)]+text[:point]+"."+text[point:]), t)
		if err != nil {
			panic(err)
		}
		return v
	case datum.Text:
		return datum.TextOf(r.text())
	case datum.Blob:
		return datum.BlobOf([]byte(r.text() + "\xff"))
	case datum.Date:
		return datum.IntOf(t.Kind, []int64{0, -1, 20000, math.MaxInt32, -math.MaxInt32, -719529, r.Int64N(80000) - 40000}[r.IntN(7)])
	case datum.Time:
		return datum.IntOf(t.Kind, []int64{0, 86_400_000_000, r.Int64N(86_400_000_000)}[r.IntN(3)])
	case datum.Timestamp, datum.TimestampTZ:
		return datum.IntOf(t.Kind, []int64{0, -1, math.MaxInt64, -math.MaxInt64, r.Int64N(1<<51) - 1<<50}[r.IntN(5)])
	case datum.UUID:
		var u [16]byte
		binary.BigEndian.PutUint64(u[:], r.Uint64())
		binary.BigEndian.PutUint64(u[8:], r.Uint64())
		return datum.UUIDOf(u)
	case datum.Interval:
		return datum.IntervalOf(r.Int32N(30)-15, r.Int32N(60)-30, r.Int64N(1<<40))
	case datum.JSONB:
		return datum.StringOf(t.Kind, []string{`{"a": 1}`, `[1, 2.5]`, `"s"`}[r.IntN(3)])
	case datum.JSON:
		return datum.JSONOf([]string{`{"a":1}`, `[1,2.50]`, `"s"`, `12345678901234567890`, `{}`}[r.IntN(5)])
	case datum.List:
		items := make([]datum.Value, r.IntN(4))
		for i := range items {
			if r.IntN(4) > 0 {
				items[i] = r.value(*t.Elem)
			}
		}
		return datum.ListOf(items)
	default:
		panic(t.Kind)
	}
}

// table makes a table of random columns, the first of which are its key.
func (r random) table() *catalog.Table {
	s := &row.Schema{Version: 1}
	for i, name := range r.Perm(len(names))[:1+r.IntN(len(names)-1)] {
		s.Columns = append(s.Columns, row.Column{ID: uint32(i + 1), Name: names[name], Type: r.column(), NotNull: r.IntN(2) == 0})
	}
	for i := range s.Columns {
		if !row.CanBeKey(s.Columns[i].Type.Kind) {
			break
		}
		s.Columns[i].NotNull = true
		s.Key = append(s.Key, i)
	}
	return &catalog.Table{
		ID: 1000, Namespace: []string{"default", "my app"}[r.IntN(2)], Name: names[r.IntN(len(names))], Versions: []*row.Schema{s},
	}
}

// TestEveryTypeThroughEachFormat writes rows of random tables, reads them as a producer's payloads
// are read, and compares.
func TestEveryTypeThroughEachFormat(t *testing.T) {
	t.Parallel()
	r := random{seed.Rand(t)}
	for range seed.Count(t, 100) {
		table := r.table()
		s := table.Schema()
		rw := make(datum.Values, len(s.Columns))
		for i, c := range s.Columns {
			if c.NotNull || r.IntN(3) > 0 {
				rw[i] = r.value(c.Type)
			}
		}
		key := make(datum.Values, len(s.Key))
		keyColumns := make([]row.Column, len(s.Key))
		for i, c := range s.Key {
			key[i], keyColumns[i] = rw[c], s.Columns[c]
		}
		for _, as := range schema.Types() {
			checkRow(t, OfRows(table, s, as), s.Columns, rw)
			if len(key) > 0 {
				checkRow(t, OfKeys(table, s, as), keyColumns, key)
			}
		}
	}
}

func checkRow(t *testing.T, e *Encoder, columns []row.Column, r datum.Values) {
	t.Helper()
	parsed, err := schema.Parse(e.Type, e.Text, nil)
	if err != nil {
		t.Fatalf("%s\n%v", e.Text, err)
	}
	d, err := payload.NewDecoder(parsed, &row.Schema{Columns: columns})
	if err != nil {
		t.Fatalf("%s\n%v", e.Text, err)
	}
	encoded := e.Append(nil, r)
	text, err := d.Append(nil, encoded)
	if err != nil {
		t.Fatalf("%s\n%v\n%x: %v", e.Text, r, encoded, err)
	}
	got := map[string]string{}
	if _, err := jsontext.Members(text, func(name, value []byte) error {
		got[string(name)] = string(value)
		return nil
	}); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	for i, c := range columns {
		value, found := got[c.Name]
		if !found {
			if !r[i].IsNull() {
				t.Errorf("%s\n%s lacks %q", e.Text, text, c.Name)
			}
			continue
		}
		v, err := datum.FromJSON([]byte(value), c.Type)
		if err != nil {
			t.Fatalf("%s\n%q: %s: %v", e.Text, c.Name, value, err)
		}
		if v.String() != r[i].String() {
			t.Errorf("%s\n%q is %s, want %s", e.Text, c.Name, v, r[i])
		}
		delete(got, c.Name)
	}
	for name := range got {
		t.Errorf("%s has %q, which is no column", text, name)
	}
}
