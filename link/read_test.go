package link

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

// TestRead reads what was written back into the same struct.
func TestRead(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	table := c.Table(newTable(t, c, `(id BIGINT PRIMARY KEY, body TEXT, raw BLOB, n DOUBLE, whole DOUBLE, price DECIMAL(10,2), ok BOOLEAN,
		sent TIMESTAMPTZ, local TIMESTAMP, day DATE, who UUID, doc JSON, tags TEXT[], none INTEGER)`))
	type row struct {
		ID     int64           `json:"id"`
		Body   string          `json:"body"`
		Raw    []byte          `json:"raw"`
		N      float64         `json:"n"`
		Whole  float32         `json:"whole"`
		Price  float64         `json:"price"`
		OK     bool            `json:"ok"`
		Sent   time.Time       `json:"sent"`
		Local  time.Time       `json:"local"`
		Day    *time.Time      `json:"day"`
		Who    uuid.UUID       `json:"who"`
		Doc    json.RawMessage `json:"doc"`
		Tags   []string        `json:"tags"`
		None   *int            `json:"none"`
		Ignore string          `json:"-"`
	}
	at, day := time.Date(2026, 12, 17, 12, 0, 0, 123456000, time.UTC), time.Date(2026, 12, 17, 0, 0, 0, 0, time.UTC)
	want := row{
		ID: 9007199254740993, Body: "a \"text\"", Raw: []byte{0, 1, 255}, N: math.Inf(-1), Whole: 20, Price: 9.5, OK: true, Sent: at, Local: at, Day: &day,
		Who: uuid.MustParse("0192d5a0-0000-7000-8000-000000000001"), Doc: json.RawMessage(`{"a":[1,null]}`), Tags: []string{"x", "y"},
	}
	_, err := table.Insert(within(t), want)
	must(t, err)
	var got row
	if found, err := table.Read(within(t), want.ID, &got); !found || err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v, %v\nwant %+v", got, found, err, want)
	}
	var members map[string]any
	found, err := table.Read(within(t), want.ID, &members)
	if !found || err != nil || members["id"] != want.ID || members["body"] != want.Body || members["none"] != nil || !reflect.DeepEqual(members["tags"], []any{"x", "y"}) {
		t.Errorf("got %v, %v, %v", members, found, err)
	}
	if found, err := table.Read(within(t), 1, &got); found || err != nil {
		t.Errorf("a row that does not exist: %v, %v", found, err)
	}
	var misfit struct{ Body int }
	if _, err := table.Read(within(t), want.ID, &misfit); !errors.Is(err, errNoRoom) {
		t.Errorf("a text into an integer: %v", err)
	}
	for _, bad := range []any{nil, got, &got.ID, (*row)(nil)} {
		if _, err := table.Read(within(t), want.ID, bad); err == nil {
			t.Errorf("read into a %T", bad)
		}
	}
	_, err = c.Table("default.nowhere").Read(within(t), 1, &got)
	if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != "unknown_table" {
		t.Errorf("a table that does not exist: %v", err)
	}
}

func TestReadReal(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	table := c.Table(newTable(t, c, "(id INT PRIMARY KEY, r REAL, list REAL[], d DOUBLE)"))
	list := []float32{1.0 / 3, 123456789, math.MaxFloat32, math.SmallestNonzeroFloat32}
	_, err := table.Insert(within(t), map[string]any{"id": 1, "r": 0.1, "list": list, "d": math.Pi})
	must(t, err)
	var got struct {
		R    float32
		List []float32
	}
	if _, err := table.Read(within(t), 1, &got); err != nil || got.R != 0.1 || !reflect.DeepEqual(got.List, list) {
		t.Errorf("got %v, %v", got, err)
	}
	if _, err := table.Read(within(t), 1, new(struct{ D float32 })); !errors.Is(err, errNoRoom) {
		t.Errorf("a DOUBLE that would lose digits: %v", err)
	}
}

// TestReadKeys has keys of several columns, and texts that mean something in a path.
func TestReadKeys(t *testing.T) {
	c := shared(t)
	table := c.Table(newTable(t, c, "(place TEXT, at TIMESTAMPTZ, n INTEGER, PRIMARY KEY (place, at))"))
	at := time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)
	type row struct {
		Place string
		At    time.Time
		N     int
	}
	for i, place := range []string{"berlin", "a/b", "50%", "?x=1#y", "ü \"+&", "..", ".", " "} {
		_, err := table.Insert(within(t), row{place, at, i})
		must(t, err)
		var got row
		if dotsVanish && strings.Trim(place, ".") == "" {
			if _, err := table.Read(within(t), []any{place, at}, &got); err == nil || !strings.Contains(err.Error(), "Query") {
				t.Errorf("%q cannot be sent, and the error is %v", place, err)
			}
			continue
		}
		if found, err := table.Read(within(t), []any{place, at}, &got); !found || err != nil || got != (row{place, at, i}) {
			t.Errorf("%q: got %+v, %v, %v", place, got, found, err)
		}
	}
}

// TestReadVersion changes a row only if nobody else has.
func TestReadVersion(t *testing.T) {
	c := shared(t, ReadOwnWrites())
	table := c.Table(newTable(t, c, "(id BIGINT PRIMARY KEY, n INTEGER)"))
	type row struct {
		ID, N   int
		Version uint64 `json:"_version"`
	}
	_, err := table.Insert(within(t), map[string]int{"id": 1, "n": 1})
	must(t, err)
	var mine, theirs row
	for _, r := range []*row{&mine, &theirs} {
		if found, err := table.Read(within(t), 1, r); !found || err != nil {
			t.Fatal(found, err)
		}
		r.N++
	}
	_, err = table.Patch(within(t), mine)
	must(t, err)
	_, err = table.Patch(within(t), theirs)
	if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != "version_conflict" {
		t.Errorf("the second change: %v", err)
	}
}

func TestReadBlobKey(t *testing.T) {
	c := shared(t)
	table := c.Table(newTable(t, c, "(id BLOB PRIMARY KEY)"))
	type row struct{ ID []byte }
	rows := []row{{[]byte("abc")}, {[]byte("YWJj")}, {[]byte{0, 255}}}
	_, err := table.Insert(within(t), rows)
	must(t, err)
	for _, want := range rows {
		var got row
		if found, err := table.Read(within(t), want.ID, &got); !found || err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %q, %v, %v", want.ID, got.ID, found, err)
		}
	}
	if _, err := table.Read(within(t), nil, new(row)); err == nil {
		t.Error("nil was accepted as a key")
	}
}

func TestReadByKeysOfEveryType(t *testing.T) {
	c := shared(t)
	table := c.Table(newTable(t, c, `(a BOOLEAN, b BIGINT, c DOUBLE, d DECIMAL(20,2), e TEXT, f BLOB, g UUID, h DATE, i TIME, j TIMESTAMP,
		k TIMESTAMPTZ, PRIMARY KEY (a, b, c, d, e, f, g, h, i, j, k))`))
	moment := time.Date(2026, 1, 31, 1, 2, 3, 4000, time.FixedZone("", 7200))
	key := []any{
		false, int64(-1 << 63), 1e21, "-1.50", "a/%2F ü",
		[]byte{0xff, 0xfe},
		"0190163d-8694-739b-aea5-966c26f8ad91", time.Date(2026, 1, 31, 0, 0, 0, 0, time.UTC), "01:02:03.000004", moment.UTC(), moment,
	}
	row := make(map[string]any)
	for i, v := range key {
		row[string(rune('a'+i))] = v
	}
	if _, err := table.Insert(within(t), row); err != nil {
		t.Fatal(err)
	}
	if found, err := table.Read(within(t), key, &row); err != nil || !found {
		t.Errorf("found: %t, %v", found, err)
	}
}
