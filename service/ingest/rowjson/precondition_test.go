package rowjson

import "testing"

func TestParsePrecondition(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		match, noneMatch string
		mode             Mode
		want             Precondition
		bad              bool
	}{
		{"", "", Insert, Precondition{Version: -1}, false},
		{`"12"`, "", Upsert, Precondition{Version: 12}, false},
		{`12`, "", Patch, Precondition{Version: 12}, false},
		{`0`, "", Delete, Precondition{Version: 0}, false},
		{`*`, "", Upsert, Precondition{Version: -1, Exists: true}, false},
		{``, "*", Upsert, Precondition{Version: -1, Absent: true}, false},
		{``, "*", Insert, Precondition{Version: -1, Absent: true}, false},
		{`W/"12"`, "", Upsert, Precondition{}, true},
		{`-1`, "", Upsert, Precondition{}, true},
		{`x`, "", Upsert, Precondition{}, true},
		{`12`, "", Insert, Precondition{}, true},
		{`*`, "", Insert, Precondition{}, true},
		{``, "*", Patch, Precondition{}, true},
		{``, `"1"`, Upsert, Precondition{}, true},
		{`1`, `*`, Upsert, Precondition{}, true},
	} {
		have, err := ParsePrecondition(c.match, c.noneMatch, c.mode)
		if (err != nil) != c.bad || !c.bad && have != c.want {
			t.Errorf("%q %q %s: %+v, %v", c.match, c.noneMatch, c.mode, have, err)
		}
	}
}
