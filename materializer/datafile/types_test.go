package datafile_test

import (
	"bytes"
	"database/sql"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/duckdb/duckdb-go/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/row"
)

func scalar(k datum.Kind) datum.Type { return datum.Type{Kind: k} }
func decimal(precision, scale uint8) datum.Type {
	return datum.Type{Kind: datum.Decimal, Precision: precision, Scale: scale}
}
func list(t datum.Type) datum.Type { return datum.Type{Kind: datum.List, Elem: &t} }

// dec returns a decimal with a small unscaled value.
func dec(unscaled int64, scale uint8) datum.Value {
	return datum.DecimalOf(uint64(unscaled>>63), uint64(unscaled), scale)
}

// typeCase has values of one type and the SQL literals that DuckDB must find equal to them.
type typeCase struct {
	typ    datum.Type
	duck   string // DuckDB's name for the type
	values []datum.Value
	sql    []string
}

func typeCases() []typeCase {
	null := datum.Value{}
	nines38 := datum.DecimalOf(0x4b3b4ca85a86c47a, 0x098a223fffffffff, 0)
	minus38 := datum.DecimalOf(^uint64(0x4b3b4ca85a86c47a), ^uint64(0x098a223fffffffff)+1, 0)
	ints := func(k datum.Kind, is ...int64) (vs []datum.Value) {
		for _, i := range is {
			vs = append(vs, datum.IntOf(k, i))
		}
		return vs
	}
	long := strings.Repeat("long ", 20_000)
	return []typeCase{
		{scalar(datum.Bool), "BOOLEAN", []datum.Value{datum.BoolOf(true), datum.BoolOf(false)}, []string{"true", "false"}},
		{scalar(datum.SmallInt), "SMALLINT", ints(datum.SmallInt, 0, -1, math.MinInt16, math.MaxInt16), []string{"0", "-1", "-32768", "32767"}},
		{scalar(datum.Integer), "INTEGER", ints(datum.Integer, 0, math.MinInt32, math.MaxInt32), []string{"0", "-2147483648", "2147483647"}},
		{scalar(datum.BigInt), "BIGINT", ints(datum.BigInt, 0, math.MinInt64, math.MaxInt64), []string{"0", "-9223372036854775808", "9223372036854775807"}},
		{
			scalar(datum.Real), "FLOAT",
			[]datum.Value{datum.FloatOf(datum.Real, 1.5), datum.FloatOf(datum.Real, math.MaxFloat32), datum.FloatOf(datum.Real, math.NaN()), datum.FloatOf(datum.Real, math.Inf(-1))},
			[]string{"1.5", "3.4028234663852886e38", "'NaN'", "'-Infinity'"},
		},
		{
			scalar(datum.Double), "DOUBLE",
			[]datum.Value{datum.FloatOf(datum.Double, 0.1), datum.FloatOf(datum.Double, math.SmallestNonzeroFloat64), datum.FloatOf(datum.Double, math.NaN()), datum.FloatOf(datum.Double, math.Inf(1))},
			[]string{"0.1::DOUBLE", "5e-324", "'NaN'", "'Infinity'"},
		},
		{decimal(4, 2), "DECIMAL(4,2)", []datum.Value{dec(0, 2), dec(-9999, 2), dec(1, 2)}, []string{"0", "-99.99", "0.01"}},
		{decimal(9, 0), "DECIMAL(9,0)", []datum.Value{dec(999_999_999, 0), dec(-999_999_999, 0)}, []string{"999999999", "-999999999"}},
		{decimal(18, 6), "DECIMAL(18,6)", []datum.Value{dec(999_999_999_999_999_999, 6), dec(-1, 6)}, []string{"999999999999.999999", "-0.000001"}},
		{
			decimal(19, 0), "DECIMAL(19,0)",
			[]datum.Value{dec(-1, 0), dec(math.MaxInt64, 0), datum.DecimalOf(0, 9_999_999_999_999_999_999, 0)},
			[]string{"-1", "9223372036854775807", "9999999999999999999"},
		},
		{
			decimal(38, 0), "DECIMAL(38,0)",
			[]datum.Value{dec(0, 0), nines38, minus38},
			[]string{"0", strings.Repeat("9", 38), "-" + strings.Repeat("9", 38)},
		},
		{decimal(38, 38), "DECIMAL(38,38)", []datum.Value{dec(1, 38), dec(-1, 38)}, []string{"0." + strings.Repeat("0", 37) + "1", "-0." + strings.Repeat("0", 37) + "1"}},
		{
			scalar(datum.Text), "VARCHAR",
			[]datum.Value{datum.TextOf(""), datum.TextOf("it's"), datum.TextOf("日本\U0001f600"), datum.TextOf(long), datum.TextOf("a\x00b")},
			[]string{"''", "'it''s'", "'日本\U0001f600'", "repeat('long ', 20000)", "'a' || chr(0) || 'b'"},
		},
		{scalar(datum.Blob), "BLOB", []datum.Value{datum.BlobOf(nil), datum.BlobOf([]byte{0, 0xff, 'x'})}, []string{"''::BLOB", `'\x00\xFFx'::BLOB`}},
		{
			scalar(datum.Date), "DATE", ints(datum.Date, 0, -719528, 20000, math.MaxInt32, -math.MaxInt32),
			[]string{"DATE '1970-01-01'", "DATE '0000-01-01'", "DATE '2024-10-04'", "'infinity'", "'-infinity'"},
		},
		{scalar(datum.Time), "TIME", ints(datum.Time, 0, 86_399_999_999, 86_400_000_000), []string{"TIME '00:00:00'", "TIME '23:59:59.999999'", "TIME '24:00:00'"}},
		{
			scalar(datum.Timestamp), "TIMESTAMP", ints(datum.Timestamp, 0, -1, 1_700_000_000_123_456, math.MaxInt64),
			[]string{"TIMESTAMP '1970-01-01 00:00:00'", "TIMESTAMP '1969-12-31 23:59:59.999999'", "TIMESTAMP '2023-11-14 22:13:20.123456'", "'infinity'"},
		},
		{
			scalar(datum.TimestampTZ), "TIMESTAMP WITH TIME ZONE", ints(datum.TimestampTZ, 0, 1_700_000_000_123_456, -math.MaxInt64),
			[]string{"TIMESTAMPTZ '1970-01-01 00:00:00Z'", "TIMESTAMPTZ '2023-11-14 22:13:20.123456Z'", "'-infinity'"},
		},
		{
			scalar(datum.UUID), "UUID",
			[]datum.Value{datum.UUIDOf([16]byte{}), datum.UUIDOf([16]byte{0xff, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15})},
			[]string{"'00000000-0000-0000-0000-000000000000'", "'ff010203-0405-0607-0809-0a0b0c0d0e0f'"},
		},
		{scalar(datum.JSON), "JSON", []datum.Value{datum.JSONOf(`{"a": [1, null]}`), datum.JSONOf("null")}, []string{`'{"a": [1, null]}'`, "'null'"}},
		{
			list(scalar(datum.Integer)), "INTEGER[]",
			[]datum.Value{datum.ListOf(nil), datum.ListOf([]datum.Value{null}), datum.ListOf([]datum.Value{datum.IntOf(datum.Integer, 7), null, datum.IntOf(datum.Integer, -7)})},
			[]string{"[]", "[NULL]", "[7, NULL, -7]"},
		},
		{list(list(scalar(datum.Text))), "VARCHAR[][]", []datum.Value{
			datum.ListOf([]datum.Value{}), datum.ListOf([]datum.Value{datum.ListOf(nil), null, datum.ListOf([]datum.Value{datum.TextOf("a"), null}), datum.ListOf([]datum.Value{datum.TextOf("b")})}),
		}, []string{"[]", "[[], NULL, ['a', NULL], ['b']]"}},
		{list(decimal(20, 2)), "DECIMAL(20,2)[]", []datum.Value{datum.ListOf([]datum.Value{dec(-150, 2), dec(25, 2)})}, []string{"[-1.5, 0.25]"}},
	}
}

// typesFile writes a file with a column of every type. Row i has value i of each type, and a last
// row is all NULL.
func typesFile(t *testing.T, cases []typeCase) (*datafile.Layout, []byte, [][]datum.Value) {
	t.Helper()
	s := &row.Schema{Version: 1, Columns: []row.Column{{ID: 1, Name: "Key of row", Type: scalar(datum.BigInt)}}, Key: []int{0}}
	most := 0
	for i, c := range cases {
		s.Columns = append(s.Columns, row.Column{ID: uint32(100 - i), Name: fmt.Sprint("c", i), Type: c.typ})
		most = max(most, len(c.values))
	}
	layout, err := datafile.NewLayout(s)
	if err != nil {
		t.Fatal(err)
	}
	b := layout.NewBatch()
	var rows [][]datum.Value
	for i := range most + 1 {
		values := []datum.Value{datum.IntOf(datum.BigInt, int64(i))}
		for _, c := range cases {
			if i < len(c.values) {
				values = append(values, c.values[i])
			} else {
				values = append(values, datum.Value{})
			}
		}
		rows = append(rows, values)
		m := datafile.Meta{Op: row.Inserted, Partition: 3, Offset: log.Offset(i), Timestamp: int64(1000 + i)}
		if i > 0 {
			m.Op, m.Previous, m.HasPrevious = row.Updated, log.Offset(i-1), true
		}
		b.Append([]datafile.Meta{m}, encoded(t, s, values))
	}
	deletion := datafile.Meta{Op: row.Deleted, Partition: 3, Offset: 1 << 40, Previous: 1, HasPrevious: true}
	b.Append([]datafile.Meta{deletion}, encoded(t, s, rows[1]))
	var out bytes.Buffer
	w := datafile.NewWriter(layout, &out, datafile.WriterOptions{})
	if err := w.Write(b); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return layout, out.Bytes(), rows
}

// encoded returns a row of s as the log stores it.
func encoded(t testing.TB, s *row.Schema, values []datum.Value) []row.Row {
	t.Helper()
	raw, err := row.Encode(nil, s, values)
	if err != nil {
		t.Fatal(err)
	}
	table := &catalog.Table{Name: "t", Versions: []*row.Schema{s}}
	r, err := table.DecodeRow(raw)
	if err != nil {
		t.Fatal(err)
	}
	return []row.Row{r}
}

func openDuckDB(t testing.TB) *sql.DB {
	t.Helper()
	db, err := sql.Open("duckdb", "")
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1)
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	if _, err := db.Exec("SET TimeZone = 'UTC'"); err != nil {
		t.Fatal(err)
	}
	return db
}

func TestDuckDBReadsEveryTypeExactly(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	cases := typeCases()
	_, file, rows := typesFile(t, cases)
	path := filepath.Join(t.TempDir(), "types.parquet")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	db := openDuckDB(t)
	if _, err := db.Exec("CREATE VIEW f AS SELECT * FROM read_parquet('" + path + "')"); err != nil {
		t.Fatal(err)
	}
	for i, c := range cases {
		name := fmt.Sprint("c", i)
		var typ string
		if err := db.QueryRow("SELECT data_type FROM duckdb_columns() WHERE table_name = 'f' AND column_name = ?", name).Scan(&typ); err != nil {
			t.Fatal(err)
		}
		if typ != c.duck {
			t.Errorf("%s: DuckDB reads the type %s, want %s", c.typ, typ, c.duck)
		}
		for row := range rows {
			want := "NULL"
			if row < len(c.sql) {
				want = c.sql[row]
			}
			var same bool
			var text sql.NullString
			q := fmt.Sprintf(`SELECT %s IS NOT DISTINCT FROM (%s)::%s, left(%s::VARCHAR, 100) FROM f WHERE "Key of row" = %d AND _op <> 'delete'`, name, want, c.duck, name, row)
			if err := db.QueryRow(q).Scan(&same, &text); err != nil {
				t.Fatalf("%s: %v", q, err)
			}
			if !same {
				t.Errorf("%s: row %d reads as %s, want %s", c.typ, row, text.String, want)
			}
			// This query uses the statistics, by which DuckDB skips row groups.
			if want != "NULL" && c.typ.Kind != datum.List {
				var n int
				q := fmt.Sprintf(`SELECT count(*) FROM f WHERE %s = (%s)::%s AND "Key of row" = %d AND _op <> 'delete'`, name, want, c.duck, row)
				if err := db.QueryRow(q).Scan(&n); err != nil || n != 1 {
					t.Errorf("%s: %d rows, %v", q, n, err)
				}
			}
		}
	}
}

func TestDuckDBReadsTheSystemColumns(t *testing.T) {
	t.Parallel()
	cases := typeCases()[:2]
	_, file, _ := typesFile(t, cases)
	path := filepath.Join(t.TempDir(), "types.parquet")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	db := openDuckDB(t)
	rows, err := db.Query("SELECT column_name || ' ' || column_type FROM (DESCRIBE SELECT * FROM read_parquet('" + path + "'))")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	var got []string
	for rows.Next() {
		var s string
		if err := rows.Scan(&s); err != nil {
			t.Fatal(err)
		}
		got = append(got, s)
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	want := "Key of row BIGINT, c0 BOOLEAN, c1 SMALLINT, _partition INTEGER, _offset BIGINT, _timestamp TIMESTAMP WITH TIME ZONE, _op VARCHAR, _previous BIGINT"
	if s := strings.Join(got, ", "); s != want {
		t.Errorf("columns are\n%s, want\n%s", s, want)
	}
	var line string
	q := "SELECT string_agg(concat_ws(' ', _op, _partition, _offset, epoch_us(_timestamp), _previous, c0), ', ' ORDER BY _offset) FROM read_parquet('" + path + "')"
	if err := db.QueryRow(q).Scan(&line); err != nil {
		t.Fatal(err)
	}
	if want := "insert 3 0 1000 true, update 3 1 1001 0 false, update 3 2 1002 1, update 3 3 1003 2, update 3 4 1004 3, delete 3 1099511627776 0 1"; line != want {
		t.Errorf("rows are\n%s, want\n%s", line, want)
	}
	var ids string
	if err := db.QueryRow("SELECT string_agg(field_id, ' ') FROM parquet_schema('" + path + "')").Scan(&ids); err != nil {
		t.Fatal(err)
	}
	if want := "1 100 99 1000000001 1000000002 1000000003 1000000004 1000000005"; ids != want {
		t.Errorf("field ids are %s, want %s", ids, want)
	}
}

func TestReaderReadsEveryType(t *testing.T) {
	t.Parallel()
	layout, file, rows := typesFile(t, typeCases())
	r, err := datafile.NewReader(layout, bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for got, err := range r.Rows(3) {
		if err != nil {
			t.Fatal(err)
		}
		if got.Op == row.Deleted {
			for _, v := range got.Values[1:] {
				if !v.IsNull() {
					t.Errorf("a delete carries %s", v)
				}
			}
			continue
		}
		for i, v := range rows[n] {
			if datum.Compare(v, got.Values[i]) != 0 || v.String() != got.Values[i].String() {
				t.Errorf("row %d, column %d: read %s, want %s", n, i, got.Values[i], v)
			}
		}
		n++
	}
	if n != len(rows) {
		t.Errorf("read %d rows, want %d", n, len(rows))
	}
	for got, err := range r.Rows(2) {
		t.Errorf("a row of another partition: %v, %v", got, err)
	}
}

func TestElementIDsAndOffsets(t *testing.T) {
	t.Parallel()
	layout, file, rows := typesFile(t, typeCases())
	r, err := datafile.NewReader(layout, bytes.NewReader(file), int64(len(file)))
	if err != nil || !r.HasElementIDs() {
		t.Fatalf("list elements have no IDs: %v", err)
	}
	var all []datafile.Address
	for at, err := range r.Offsets() {
		if all = append(all, at); err != nil {
			t.Fatal(err)
		}
	}
	if len(all) != len(rows)+1 || all[1].Offset != 1 || all[len(rows)] != (datafile.Address{Partition: 3, Offset: 1 << 40}) {
		t.Errorf("the addresses are %v", all)
	}
}
