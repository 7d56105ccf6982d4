package pgdriver

import (
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// localDefaults returns the defaults of one statement in the session's time zone.
func (p *processor) localDefaults() row.LocalDefaults {
	var known map[*row.Default]func() (datum.Value, error)
	return func(c *row.Column) func() (datum.Value, error) {
		d, storedIn := c.Default, "UTC"
		if d.Func == "" && d.Source != nil {
			storedIn = d.Source.Zone
		}
		if p.zone().String() == storedIn {
			return nil
		}
		if known == nil {
			known = map[*row.Default]func() (datum.Value, error){}
		}
		f, ok := known[d]
		if !ok {
			f = p.localDefault(c)
			known[d] = f
		}
		return f
	}
}

func (p *processor) localDefault(c *row.Column) func() (datum.Value, error) {
	visible := p.visibleCatalog()
	var n expr.Node
	known := false
	p.withTranslations(visible, func(all *translations) int {
		n, known = all.defaults[c.Default]
		return 0
	})
	if !known {
		n = pgsql.LocalDefault(c, p.options(visible))
		p.withTranslations(visible, func(all *translations) int {
			all.defaults[c.Default] = n
			return emptyBytes
		})
	}
	if n == nil {
		return nil
	}
	evaluate := func() (datum.Value, error) {
		fixed, err := p.FixCalls(n)
		if err != nil {
			return datum.Value{}, err
		}
		program, err := expr.CompileLocal(fixed, nil)
		if err != nil {
			return datum.Value{}, err
		}
		return program.Eval(datum.Values(nil))
	}
	if expr.Calls(n, funckind.Random) {
		return evaluate
	}
	return sync.OnceValues(evaluate)
}
