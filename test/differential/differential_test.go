package differential

import (
	"maps"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestOneMeaning runs all comparisons in one test, because the servers are slow to start.
func TestOneMeaning(t *testing.T) {
	rng, g := seed.Rand(t), readGrammar(t)
	c := newComparer(t, startServer(t), g, rng)
	run := func(name string, f func(*testing.T)) {
		t.Run(name, func(inner *testing.T) {
			c.t = inner
			defer func() { c.t = t }()
			f(inner)
		})
	}
	run("differences", c.differences)
	run("plans", c.plans)
	run("undefined", c.undefined)
	run("topic", c.topic)
	run("writes", c.exactWrites)
	run("list parameters", c.listParameters)
	run("parameters", c.parameters)
	run("decimal texts", c.fractionTexts)
	run("older view", c.olderView)
	run("rich types", c.richTypes)
	run("cases", func(t *testing.T) {
		for _, column := range columns {
			c.compare(expression{symbol: column.symbol, text: column.name}, false)
		}
		for _, e := range readCases(t) {
			if !c.compare(e.withAllParams(), true) {
				t.Errorf("%s has no value", e.text)
			}
		}
		// A path that rejects every expression would pass all comparisons trivially.
		for _, path := range []string{"live query", "filter of changes", "policy in UPDATE", "CHECK", "RETURNING"} {
			if c.answers[path] < 5 {
				t.Errorf("the path %q has answered %d times", path, c.answers[path])
			}
		}
	})
	run("random", func(t *testing.T) {
		symbols := slices.Sorted(maps.Keys(storedAs))
		count, compared := seed.Count(t, 150), 0
		for n := range count {
			symbol := "bool"
			if rng.IntN(5) < 2 {
				symbol = symbols[rng.IntN(len(symbols))]
			}
			e := g.draw(rng, symbol, 1+rng.IntN(4))
			if n%3 != 0 {
				e = e.withAllParams()
			}
			// Writes take most of the time.
			if c.compare(e, n%8 == 0) {
				compared++
			}
		}
		if t.Logf("%d of %d expressions have values; answers: %v", compared, count, c.answers); compared < count*3/4 {
			t.Error("too many expressions fail")
		}
	})
}

// compare runs an expression through the execution paths. It returns false if evaluation fails.
func (c *comparer) compare(e expression, writes bool) bool {
	t := c.begin(e)
	if t == nil {
		return false
	}
	if t.reads(); writes {
		t.writes()
	}
	return true
}
