package pgvalue

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func compareStyles(t *testing.T, pg *pgconn.PgConn) {
	zones := []string{"America/New_York", "UTC", "<+02>-02", "utc+3", "-02:00", "America/Sao_Paulo", "EST"}
	for i := range uint8(12) {
		st := Style{Notation: Notation{dates: i / 3, order: i % 3, intervals: i % 4}}
		st.Zone, _ = Zone(zones[int(i)%len(zones)])
		set := fmt.Sprintf("SET DateStyle = %s; SET IntervalStyle = %s; SET TimeZone = '%s'", st.DateStyle(), st.IntervalStyle(), st.Zone)
		if err := pg.Exec(t.Context(), set).Close(); err != nil {
			t.Fatal(err)
		}
		t.Log(set)
		for input := range strings.SplitSeq(samples["date timestamp timestamptz"]+"|01/02/03|17.12.1997 07:37|1 feb 03|feb 1 03|03-Feb-01|Wed 17 Dec 07:37:16 1997", "|") {
			compare(t, pg, st, "date", input)
			compare(t, pg, st, "timestamptz", input)
		}
		compare(t, pg, st, "_timestamp", `{"01/02/03 04:05:06.7"}`)
		for input := range strings.SplitSeq(samples["interval"]+"|-1|-0.5|1 day -1 s|-1 mon +1 day +1 s|-1 2:03:04|-1 +2:03|-1-2|-1 day 1 h ago|1 us", "|") {
			compare(t, pg, st, "interval", input)
		}
	}
}

func compareEncodings(t *testing.T, pg *pgconn.PgConn) {
	convert := func(text []byte, name string) *pgconn.Result {
		return pg.ExecParams(t.Context(), "SELECT convert_from($1, $2)", [][]byte{text, []byte(name)}, nil, []int16{1}, nil).Read()
	}
	for name, e := range encodings() {
		if e == nil {
			continue
		}
		var valid []byte
		for b := byte(1); b != 0; b++ {
			if _, err := e.Decode([]byte{b}); err == nil {
				valid = append(valid, b)
			} else if want := convert([]byte{b}, name); state(err) != state(want.Err) {
				t.Errorf("%s %x: got %v, want %q, %v", name, b, err, want.Rows, want.Err)
			}
		}
		got, _ := e.Decode(valid)
		if want := convert(valid, name); want.Err != nil || !bytes.Equal(got, want.Rows[0][0]) {
			t.Errorf("%s: got %q, want %q, %v", name, got, want.Rows, want.Err)
		}
		if again, err := e.Encode(got, 0); err != nil || !bytes.Equal(again, valid) {
			t.Errorf("%s: encoded as %x, %v", name, again, err)
		}
	}
}
