package check

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/chaos/history"
)

func TestViewsAndJobs(t *testing.T) {
	t.Parallel()
	audit := func(sum string, entries int, fresh bool, at int64) []Violation {
		return Views([]history.Op{
			{Kind: history.Transfer, Outcome: history.OK, Invoke: 1, Return: 3},
			{Kind: history.Audit, Outcome: history.OK, Invoke: at, Value: sum, Count: entries, Fresh: fresh},
		}, nil)
	}
	// "a1" is a job of stream a, and "a1!" is its result. The acknowledged operations are on a1.
	jobs := func(events string, kinds ...history.Kind) []Violation {
		var tasks []history.Task
		for e := range strings.FieldsSeq(events) {
			tasks = append(tasks, history.Task{Stream: e[:1], Job: e[:2], Done: len(e) > 2})
		}
		var ops []history.Op
		for _, kind := range kinds {
			ops = append(ops, history.Op{Kind: kind, Outcome: history.OK, Value: "a1"})
		}
		return Jobs(ops, 1, tasks)
	}
	for what, c := range map[string]struct {
		got  []Violation
		want string
	}{
		"fresh read":      {audit("0", 2, true, 4), ""},
		"concurrent read": {audit("0", 0, true, 2), ""},
		"stale read":      {audit("0", 0, false, 4), ""},
		"missed transfer": {audit("0", 0, true, 4), "view freshness"},
		"half a transfer": {audit("-5", 1, false, 2), "view atomicity"},
		"right rows":      {Views(nil, []history.View{{Rows: "1", Selected: "1"}}), ""},
		"wrong rows":      {Views(nil, []history.View{{Rows: "1", Selected: "2"}}), "view matches query"},
		"two streams":     {jobs("a1 a2 b1 b1! a1! a2!", history.Enqueue, history.Complete), ""},
		"done twice":      {jobs("a1 a1! a1!"), "exactly-once jobs"},
		"never done":      {jobs("a1"), "exactly-once jobs"},
		"never created":   {jobs("a1!"), "exactly-once jobs"},
		"overtaken":       {jobs("a1 a2 a2! a1!"), "job order"},
		"lost job":        {jobs("", history.Enqueue), "durability"},
		"lost result":     {jobs("a1 a1!", history.Complete, history.Complete), "durability"},
	} {
		var broken []string
		for _, v := range c.got {
			broken = append(broken, v.Check)
		}
		if strings.Join(broken, ", ") != c.want {
			t.Errorf("%s: %v, want %q", what, c.got, c.want)
		}
	}
}
