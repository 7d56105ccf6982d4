package request

import (
	"encoding/json"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func TestParams(t *testing.T) {
	t.Parallel()
	for raw, want := range map[string]struct {
		kind datum.Kind
		text string
	}{
		`null`: {datum.Null, "NULL"}, `true`: {datum.Bool, "true"}, `"x\n"`: {datum.Text, "x\n"},
		`0`: {datum.BigInt, "0"}, `-7`: {datum.BigInt, "-7"},
		`9223372036854775807`:                     {datum.BigInt, "9223372036854775807"},
		`-9223372036854775808`:                    {datum.BigInt, "-9223372036854775808"},
		`9223372036854775808`:                     {datum.Decimal, "9223372036854775808"},
		`99999999999999999999999999999999999999`:  {datum.Decimal, "99999999999999999999999999999999999999"},
		`999999999999999999999999999999999999999`: {datum.Double, "1e+39"},
		`0.1`:                   {datum.Decimal, "0.1"},
		`-123456789.000000001`:  {datum.Decimal, "-123456789.000000001"},
		`1.50`:                  {datum.Decimal, "1.50"},
		`1e3`:                   {datum.Double, "1000.0"},
		` 5 `:                   {datum.BigInt, "5"},
		`{"a":[1]}`:             {datum.JSON, `{"a":[1]}`},
		`[{"a": 1}]`:            {datum.JSON, `[{"a": 1}]`},
		`[[null, {"a": 1}]]`:    {datum.JSON, `[[null, {"a": 1}]]`},
		`[1,"a"]`:               {datum.JSON, `[1,"a"]`},
		`[1,[2]]`:               {datum.JSON, `[1,[2]]`},
		`[]`:                    {datum.List, "[]"},
		`[1,null,2]`:            {datum.List, "[1, NULL, 2]"},
		`["a","b"]`:             {datum.List, "[a, b]"},
		`[1,2.5]`:               {datum.List, "[1.0, 2.5]"},
		`[1,2.5,1e1]`:           {datum.List, "[1.0, 2.5, 10.0]"},
		`[[1],[2.5],[]]`:        {datum.List, "[[1.0], [2.5], []]"},
		`[9223372036854775808]`: {datum.List, "[9223372036854775808]"},
	} {
		vs, err := SQLParams([]json.RawMessage{json.RawMessage(raw)})
		if err != nil {
			t.Errorf("%s: %v", raw, err)
			continue
		}
		if vs[0].Kind() != want.kind || vs[0].String() != want.text {
			t.Errorf("%s is %s %s, want %s %s", raw, vs[0].Kind(), vs[0], want.kind, want.text)
		}
	}
	for raw, code := range map[string]problem.Code{
		`1e999`: problem.OutOfRange, ``: problem.BadJSON,
		`nul`: problem.BadJSON, `01`: problem.BadJSON, `{"a":}`: problem.BadJSON, `[1,]`: problem.BadJSON,
	} {
		if _, err := SQLParams([]json.RawMessage{json.RawMessage(raw)}); !problem.Is(err, code) {
			t.Errorf("%s: %v, want %s", raw, err, code)
		}
	}
}
