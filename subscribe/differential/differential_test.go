package differential

import (
	"maps"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/seed"
	"kalamlog.dev/kalam/materializer"
)

// TestOneMeaning runs all comparisons in one test, because starting the servers takes long.
func TestOneMeaning(t *testing.T) {
	rng, g := seed.Rand(t), readGrammar(t)
	c := newComparer(t, g, rng)
	run := func(name string, f func(*testing.T)) {
		t.Run(name, func(inner *testing.T) {
			c.t = inner
			defer func() { c.t = t }()
			f(inner)
		})
	}
	run("differences", c.differences)
	run("topic", c.topic)
	run("cases", func(t *testing.T) {
		for _, column := range columns {
			c.compare(expression{symbol: column.symbol, text: column.name}, false)
		}
		for _, e := range readCases(t) {
			if !c.compare(e, true) {
				t.Errorf("%s has no value", e.text)
			}
		}
		// A path that refuses everything would agree with every other.
		for _, path := range []string{"live query", "filter of changes", "policy in UPDATE", "CHECK"} {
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
			// Writes take most of the time.
			if c.compare(g.draw(rng, symbol, 1+rng.IntN(4)), n%8 == 0) {
				compared++
			}
		}
		if t.Logf("%d of %d expressions have values; answers: %v", compared, count, c.answers); compared < count*3/4 {
			t.Error("too many expressions fail")
		}
	})
}

// compare takes an expression along the paths. It returns false if evaluating it fails.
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

// topic reads records of which only some are JSON, or UTF-8 at all.
func (c *comparer) topic(t *testing.T) {
	c.must(c.engine.CreateTopic(c.ctx, materializer.TopicChange{Name: "events", Topic: materializer.Topic{Partitions: 1}}))
	c.exec(`INSERT INTO kafka.events (key, value) VALUES ('1', '{"a": "x"}'), ('2', X'ff'), ('3', 'text'), ('4', '{"a": "€"}')`)
	want := answer{"1": `"x"`, "2": null, "3": null, "4": `"€"`}
	for _, text := range []string{
		"TRY_CAST(value AS JSON)->>'a'", "try(value::JSON->>'a')", "try(decode(value)::JSON)->>'a'",
		"TRY_CAST(try(decode(value)) AS JSONB)->>'a'",
	} {
		tr := trial{comparer: c, expression: expression{symbol: "text", text: text}}
		tr.expectSQL("scan", "SELECT decode(key), <e> FROM kafka.events", want)
		sub, rows, err := c.subscribe("SELECT decode(key)::INT AS id FROM kafka.events WHERE " + text + " IS NOT NULL")
		if tr.expect("live query", liveIDs(rows), err, answer{"1": "", "4": ""}); err == nil {
			sub.Close()
		}
	}
	const strict = "SELECT value::JSON->>'a' AS a FROM kafka.events"
	if out, err := c.run(strict); err == nil {
		t.Errorf("%s gives %v", strict, out.rows)
	}
	if _, rows, err := c.subscribe(strict); err == nil {
		t.Errorf("the live query %s gives %s", strict, rows)
	}
}
