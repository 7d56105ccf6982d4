package stored

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// FuzzStoredOptions reads options that a user may have written into the table.
func FuzzStoredOptions(f *testing.F) {
	params := encodeParams([]datum.Value{datum.TextOf("it's"), {}, datum.IntOf(datum.BigInt, -1)})
	f.Add(string(QueryOptions{Node: 3, Namespace: "default", Named: true, Ack: AckClient, LastRows: 5, Params: params}.encode()))
	f.Add(`{"namespace":"app","params":["AQ=="],"snapshot":true}`)
	f.Add(`{"params":[""],"last_rows":-1}`)
	recode := func(raw string) (string, error) {
		o, err := decodeOptions(raw)
		if err != nil {
			return "", err
		}
		params, err := (&Row{Options: o}).Params()
		o.Params = encodeParams(params)
		return string(o.encode()), err
	}
	f.Fuzz(func(t *testing.T, raw string) {
		first, err := recode(raw)
		if err != nil {
			return
		}
		if then, err := recode(first); err != nil || first != then {
			t.Errorf("%q is %s, then %s, %v", raw, first, then, err)
		}
	})
}
