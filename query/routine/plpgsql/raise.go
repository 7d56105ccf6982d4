package plpgsql

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

const maxMessageBytes = 16 << 20

func (a *Activation) raise(x *syntax.Raise) {
	o := a.raiseOptions(x)
	if len(o) == 0 && a.handled == nil {
		fail("0Z002", "RAISE without parameters cannot be used outside an exception handler")
	} else if len(o) == 0 {
		check(a.handled)
	}
	var state string
	if condition, ok := o["ERRCODE"]; ok {
		if syntax.StatesOf(condition) == nil {
			fail("42704", "unrecognized exception condition %q", condition)
		}
		state = syntax.StatesOf(condition)[0]
	}
	if x.Level == "" && (state == "" || state == "00000") {
		state = "P0001"
	}
	message, ok := o["MESSAGE"]
	if !ok {
		message = cmp.Or(o["ERRCODE"], state, "00000")
	}
	object := problem.Object{Schema: o["SCHEMA"], Table: o["TABLE"], Column: o["COLUMN"], Constraint: o["CONSTRAINT"]}
	if x.Level == "" {
		check(&problem.Error{
			Code: problem.Raised, State: state, Message: message, Detail: o["DETAIL"], Hint: o["HINT"],
			Object: object, DataType: o["DATATYPE"], Context: a.Host.Context(),
		})
	}
	a.Host.Notice(call.Notice{Level: x.Level, State: state, Message: message, Detail: o["DETAIL"], Hint: o["HINT"], Object: object, Context: a.Host.Context()})
}

// raiseOptions evaluates all parts of RAISE, under the names that they have after USING.
func (a *Activation) raiseOptions(x *syntax.Raise) map[string]string {
	all := map[string]string{}
	if x.Condition != "" {
		all["ERRCODE"] = x.Condition
	}
	if x.Format != nil {
		all["MESSAGE"] = a.format(*x.Format, x.Args)
	}
	for _, o := range x.Options {
		text := a.text(a.present(o.Value, "RAISE statement option"))
		if _, twice := all[o.Name]; twice {
			fail("42601", "RAISE option already specified: %s", o.Name)
		}
		all[o.Name] = text
	}
	return all
}

// format replaces each % with an argument. The parser has checked their number.
func (a *Activation) format(rest string, args []*syntax.SQL) string {
	var b strings.Builder
	for b.Len() <= maxMessageBytes {
		before, after, found := strings.Cut(rest, "%")
		if b.WriteString(before); !found {
			return b.String()
		}
		if rest, found = strings.CutPrefix(after, "%"); found {
			b.WriteByte('%')
			continue
		}
		b.WriteString(a.textOr(args[0], "<NULL>"))
		args = args[1:]
	}
	panic(failure{err: problem.New(problem.TooExpensive, "a message can have at most %d MiB", maxMessageBytes>>20)})
}

// textOr returns the text of an expression, or otherwise if that is absent or NULL.
func (a *Activation) textOr(q *syntax.SQL, otherwise string) string {
	if q != nil {
		if v := a.evaluate(q); !v.IsNull() {
			return a.text(v)
		}
	}
	return otherwise
}

func (a *Activation) assert(x *syntax.Assert) {
	if a.Host.ChecksAsserts() && !a.holds(x.Condition) {
		fail("P0004", "%s", a.textOr(x.Message, "assertion failed"))
	}
}
