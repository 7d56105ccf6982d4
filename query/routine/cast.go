package routine

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/plpgsql"
)

// castKey identifies the statement that converts between two types.
type castKey struct {
	from, to uint32
	modifier int32
	held     datum.Kind
}

// conversion has the only variable of that statement, and the type of its result.
type conversion struct {
	plpgsql.Positional
	to pgvalue.Type
}

func (f *frame) Cast(ctx context.Context, v call.Typed, to pgvalue.Type) (_ call.Typed, err error) {
	target, limited := to, to.Domain == nil && (to.OID == pgvalue.Varchar || to.OID == pgvalue.BPChar)
	if limited { // a cast would truncate a text that is too long
		target = pgvalue.Builtin(pgvalue.Text)
	}
	var out collector
	key := form{Form: plpgsql.Form{Text: "SELECT $1"}, cast: castKey{v.Type.OID, target.DeclaredOID(), target.Modifier(), target.Held.Kind}}
	s, err := f.run(ctx, key, &conversion{plpgsql.Positional{v}, target}, &out)
	if err != nil {
		return v, err
	}
	if !limited {
		return call.Typed{Type: s.Columns[0].Type, Value: out.First[0]}, nil
	}
	x, err := datum.AssignValue(out.First[0], to.Held)
	if err == nil && to.OID == pgvalue.BPChar && !x.IsNull() {
		x = datum.TextOf(fmt.Sprintf("%-*s", int(to.Held.Width), x.Str()))
	}
	return call.Typed{Type: to, Value: x}, err
}
