package pgfunc

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/parse/sqltree"
)

// librarySignatures returns the functions and operators of texts, times, arrays and JSON.
func librarySignatures() []Signature {
	return slices.Concat(
		textSignatures(), formatSignatures(), byteaSignatures(), patternSignatures(),
		clockSignatures(), timeOperators(), timeSignatures(),
		arraySignatures(), seriesSignatures(), jsonSignatures(), jsonbSignatures(), jsonBuilders(),
		addressSignatures(), rangeSignatures(), bitSignatures(), compositeSignatures(),
	)
}

// emitter is the type of Signature.Emit.
type emitter = func(e *Env, c Call) (Result, error)

func (o *overloadSet) scalar(names, types, declaration string, f emitter) {
	o.add(names, types, Signature{Declaration: declaration, Emit: f})
}

func (o *overloadSet) set(names, types, declaration string, f emitter) {
	o.add(names, types, Signature{Declaration: declaration, Emit: f, Kind: SetReturning})
}

// spell fills a template. In it, $Z( opens the arguments of a function of package pgeval that depends
// on the session's time zone.
func (e *Env) spell(template string, c Call) (Result, error) {
	open := "_in_zone($z, "
	if e.IsUTC() {
		open = "("
	}
	template = strings.NewReplacer("$Z(", open, "$n", c.Name).Replace(template)
	return Result{Expr: Expr{Node: e.fillTemplate(template, c)}}, nil
}

// spelled returns the emitter of a template for spell. The defaults are those of the last parameters,
// of which the template must use the last.
func spelled(template string, defaults ...string) emitter {
	return func(e *Env, c Call) (Result, error) {
		n := len(c.Args)
		for strings.Contains(template, "$"+strconv.Itoa(n+1)) {
			n++
		}
		for _, value := range defaults[len(defaults)-(n-len(c.Args)):] {
			c.Args = append(c.Args, Expr{Node: sqltree.Template(value)})
		}
		return e.spell(template, c)
	}
}

// swapped exchanges the first two arguments of f.
func swapped(f emitter) emitter {
	return func(e *Env, c Call) (Result, error) {
		c.Args[0], c.Args[1] = c.Args[1], c.Args[0]
		return f(e, c)
	}
}

// converting applies convert to all arguments of f.
func converting(convert func(*Env, Expr) (Expr, error), f emitter) emitter {
	return func(e *Env, c Call) (r Result, err error) {
		for i, x := range c.Args {
			if c.Args[i], err = convert(e, x); err != nil {
				return r, err
			}
		}
		return f(e, c)
	}
}
