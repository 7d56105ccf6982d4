package schema

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestLargeSchemas gives the parsers the deepest and widest schemas that fit: they answer, with an
// error or not, and do not take the server down.
func TestLargeSchemas(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	deep := func(open, inner, end string) string {
		n := (maxText - len(inner)) / (len(open) + len(end))
		return strings.Repeat(open, n) + inner + strings.Repeat(end, n)
	}
	var doubling strings.Builder // each record has the one before twice
	doubling.WriteString(`[{"type":"record","name":"r0","fields":[]}`)
	for i := range 40 {
		fmt.Fprintf(&doubling, `,{"type":"record","name":"r%d","fields":[{"name":"a","type":"r%d"},{"name":"b","type":"r%d"}]}`, i+1, i, i)
	}
	doubling.WriteString("]")
	alternatives := `{"type":"string"}`
	for range 11 {
		alternatives = `{"anyOf":[` + alternatives + `,` + alternatives + `]}`
	}
	for _, c := range []struct {
		as   Type
		text string
	}{
		{Avro, deep(`{"type":"array","items":`, `"int"`, `}`)},
		{Avro, doubling.String()},
		{JSON, deep(`{"not":`, `{}`, `}`)},
		{JSON, alternatives},
		{Protobuf, `syntax="proto3";` + deep(`message A{`, ``, `}`)[:maxText-100]},
		{Protobuf, `syntax="proto3";` + deep(`message A{`, ``, `}`)[:maxText/2]},
	} {
		s, err := Parse(c.as, c.text, nil)
		if err != nil {
			continue
		}
		Full.Check(s, s)
		if other, err := Parse(c.as, strings.Replace(c.text, "string", "integer", 1), nil); err == nil {
			Full.Check(s, other)
		}
	}
}
