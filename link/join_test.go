package link

import (
	"reflect"
	"strings"
	"testing"
)

// untilPosition describes the events of a subscription up to the first position after a row.
func untilPosition(t *testing.T, sub *Subscription) string {
	t.Helper()
	var all []string
	for event, err := range sub.Events() {
		must(t, err)
		text := strings.TrimSpace(describe(t, event))
		if text != "" && text != "ready" {
			all = append(all, text)
		} else if len(all) > 0 {
			break
		}
	}
	return strings.Join(all, "; ")
}

func TestLiveJoinResumes(t *testing.T) {
	s := newServer(t)
	c := newClient(t, s.url)
	exec := func(sql string) {
		t.Helper()
		_, err := c.Exec(within(t), sql)
		must(t, err)
	}
	exec(`CREATE TABLE a (id BIGINT PRIMARY KEY); CREATE TABLE b (id BIGINT PRIMARY KEY, body TEXT); INSERT INTO a VALUES (1)`)
	sub := c.Subscribe(within(t), "SELECT a.id, b.id, body FROM a LEFT JOIN b ON a.id = b.id")
	for _, step := range []struct {
		restart      bool
		change, want string
	}{
		{false, "SELECT 1", "initial [{1 }]"},
		{false, "INSERT INTO b VALUES (1, 'one')", "update [{1 }] [{1 one}]"},
		{true, "UPDATE b SET body = 'eins'", "reset; initial [{1 eins}]"},
	} {
		if step.restart {
			s.kill()
			s.start()
		}
		exec(step.change)
		if got := untilPosition(t, sub); got != step.want {
			t.Fatalf("after %s: got %s, want %s", step.change, got, step.want)
		}
	}
}

// A join can have types that no table has.
func TestLiveJoinHasTheValuesOfSelect(t *testing.T) {
	c := shared(t)
	table := newTable(t, c, "(id INT PRIMARY KEY)")
	_, err := c.Table(table).Insert(within(t), map[string]any{"id": 1})
	must(t, err)
	sql := `SELECT id::TINYINT AS tiny, id::UBIGINT AS unsigned, {'id': id} AS record, [{'id': id}] AS records, [[id]] AS lists,
		MAP {'a': id} AS map, json_object('id', id) AS object, [json_object('id', id)] AS objects, NULL AS absent, to_days(id) AS days,
		array_value(id * 1.5) AS fixed, [sign(id)] AS signs, id::BIT AS bits,
		sum(id) OVER () AS total FROM ` + table + " a JOIN " + table + " b USING (id)"
	want, err := Collect(Each[map[string]any](c.Query(within(t), sql)))
	must(t, err)
	for event, err := range c.Subscribe(within(t), sql).Events() {
		must(t, err)
		if got := rowsOf[map[string]any](t, event.(*Initial).Data); !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
		break
	}
}
