package link

import (
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// counter is a row that writers change at random.
type counter struct {
	ID   int64  `json:"id"`
	N    int64  `json:"n"`
	Text string `json:"text"`
}

// While writers write, the server is killed and started, and connections break at random bytes.
// Each write takes effect once, each change is told once, and what a live query has told adds up to
// what SELECT gives.
func TestNothingLostNothingTwice(t *testing.T) {
	suite.Long(t)
	seed := seed.Of(t)
	s := newServer(t)
	c := newClient(t, s.url)
	table := newTable(t, c, "(id BIGINT PRIMARY KEY, n BIGINT, text TEXT)")
	s.cut(20_000, seed)

	const writers, writes, restarts = 2, 150, 4
	var followers, work sync.WaitGroup
	first, second := newView(t, c, table), newView(t, c, table)
	first.changes = make(map[int]uint64)
	groups := newGroups(t, c, table)
	followers.Go(groups.follow)
	ready := make(chan struct{})
	followers.Go(func() { first.follow(func() { close(ready) }) })
	<-ready

	var written atomic.Int64
	var restart sync.Mutex
	models := make([]map[int64]counter, writers)
	for w := range writers {
		models[w] = make(map[int64]counter)
		work.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(w)))
			for range writes {
				if err := write(t, c, table, models[w], int64(w), random); err != nil {
					t.Errorf("writer %d: %v", w, err)
					return
				}
				switch n := written.Add(1); {
				case n == writes/2:
					followers.Go(func() { second.follow(func() {}) })
				case n%(writers*writes/(restarts+1)) == 0:
					work.Go(func() {
						restart.Lock()
						defer restart.Unlock()
						s.kill()
						s.start()
					})
				}
			}
		})
	}
	work.Wait()
	s.cut(0, 0)
	reply, err := c.Table(table).Insert(within(t), counter{ID: last})
	must(t, err)
	followers.Wait()

	want := map[int64]counter{last: {ID: last}}
	for _, m := range models {
		maps.Copy(want, m)
	}
	rows, err := Collect(Each[counter](c.Query(within(t), "SELECT * FROM "+table, AtLeast(reply.Position))))
	must(t, err)
	selected := make(map[int64]counter)
	for _, r := range rows {
		selected[r.ID] = r
	}
	for name, got := range map[string]map[int64]counter{"SELECT": selected, "the first live query": first.rows, "the second": second.rows} {
		if !maps.Equal(got, want) {
			t.Errorf("%s has %d rows, the writers %d: %v", name, len(got), len(want), difference(got, want))
		}
	}
	counted, err := Collect(Each[group](c.Query(within(t), groups.sql, AtLeast(reply.Position))))
	must(t, err)
	for _, g := range counted {
		if got := groups.rows[g.G]; got != g {
			t.Errorf("the live aggregate has %+v, SELECT %+v", got, g)
		}
	}
	if len(counted) != len(groups.rows) {
		t.Errorf("the live aggregate has %d groups, SELECT %d", len(groups.rows), len(counted))
	}
	if first.told != writers*writes+1 {
		t.Errorf("%d changes were told, %d were made", first.told, writers*writes+1)
	}
	t.Logf("%d lost connections", first.retries.Load()+second.retries.Load())
}

// last is the id of the row that is written when all others are.
const last = -1

// write changes one row at random, in the table and in the model.
func write(t testing.TB, c *Client, table string, model map[int64]counter, writer int64, random *rand.Rand) error {
	id := writer<<56 + random.Int64N(20)
	row, exists := model[id]
	var err error
	switch what := random.IntN(4); {
	case !exists:
		row = counter{ID: id, Text: strings.Repeat("x", random.IntN(3000))}
		_, err = c.Table(table).Insert(within(t), row)
	case what == 0:
		delete(model, id)
		_, err = c.Table(table).Delete(within(t), map[string]any{"id": id})
		return err
	case what == 1:
		row.Text = strconv.FormatUint(random.Uint64(), 10)
		_, err = c.Table(table).Patch(within(t), map[string]any{"id": id, "text": row.Text})
	default:
		row.N++
		_, err = c.Exec(within(t), "UPDATE "+table+" SET n = n + 1 WHERE id = $1", Params(id))
	}
	model[id] = row
	return err
}

// view is what a live query has told, added up.
type view struct {
	t       testing.TB
	sub     *Subscription
	rows    map[int64]counter
	told    int            // changes
	changes map[int]uint64 // of the partitions: the offset that is due; nil: not checked
	retries atomic.Int64
}

func newView(t testing.TB, c *Client, table string) *view {
	v := &view{t: t, rows: make(map[int64]counter)}
	v.sub = c.Subscribe(within(t), "SELECT * FROM "+table)
	v.sub.settings.onRetry = func(error) { v.retries.Add(1) }
	return v
}

// follow adds up events until it has seen the last row.
func (v *view) follow(ready func()) {
	for event, err := range v.sub.Events() {
		if err != nil {
			v.t.Errorf("the live query ended: %v", err)
			return
		}
		switch e := event.(type) {
		case *Reset:
			clear(v.rows)
		case *Ready:
			ready()
		case *Initial:
			v.add(rowsOf[counter](v.t, e.Data))
		case *Insert:
			v.count(e.Rows)
			v.add(rowsOf[counter](v.t, e.Data))
		case *Update:
			v.count(e.Rows)
			before, after := rowsOf[counter](v.t, e.Old), rowsOf[counter](v.t, e.New)
			for i := range before { // one after the other: a row may have changed twice
				v.remove(before[i : i+1])
				v.add(after[i : i+1])
			}
		case *Delete:
			v.count(e.Rows)
			v.remove(rowsOf[counter](v.t, e.Data))
		}
		if _, done := v.rows[last]; done {
			return
		}
	}
}

func (v *view) add(rows []counter) {
	for _, r := range rows {
		if _, exists := v.rows[r.ID]; exists {
			v.t.Errorf("row %d was told twice", r.ID)
		}
		v.rows[r.ID] = r
	}
}

func (v *view) remove(rows []counter) {
	for _, r := range rows {
		if v.rows[r.ID] != r {
			v.t.Errorf("row %d was n = %d before, now it is said to have been n = %d", r.ID, v.rows[r.ID].N, r.N)
		}
		delete(v.rows, r.ID)
	}
}

// count checks that each partition's changes come without a gap.
func (v *view) count(rows []Origin) {
	v.told += len(rows)
	if v.changes == nil {
		return
	}
	for _, r := range rows {
		if due := v.changes[r.Partition]; r.Offset != due {
			v.t.Errorf("change %d of partition %d came, %d was due", r.Offset, r.Partition, due)
		}
		v.changes[r.Partition] = r.Offset + 1
	}
}

// difference lists keys whose rows differ.
func difference(a, b map[int64]counter) (keys []int64) {
	for _, m := range []map[int64]counter{a, b} {
		for id := range m {
			if a[id] != b[id] {
				keys = append(keys, id)
			}
		}
	}
	return keys
}

// group is a row of a live aggregate over counters.
type group struct{ G, Count, Sum, Least int64 }

// groups is what a live aggregate has told, added up.
type groups struct {
	t    testing.TB
	sql  string
	sub  *Subscription
	rows map[int64]group
}

func newGroups(t testing.TB, c *Client, table string) *groups {
	sql := "SELECT id % 5 AS g, count(*) AS count, sum(n) AS sum, min(id) AS least FROM " + table + " GROUP BY id % 5"
	return &groups{t: t, sql: sql, sub: c.Subscribe(within(t), sql), rows: make(map[int64]group)}
}

// follow adds up events until the position at which the last row is counted.
func (a *groups) follow() {
	for event, err := range a.sub.Events() {
		if err != nil {
			a.t.Errorf("the live aggregate ended: %v", err)
			return
		}
		switch e := event.(type) {
		case *Reset:
			clear(a.rows)
		case *Initial:
			a.replace(nil, rowsOf[group](a.t, e.Data))
		case *Insert:
			a.replace(nil, rowsOf[group](a.t, e.Data))
		case *Update:
			a.replace(rowsOf[group](a.t, e.Old), rowsOf[group](a.t, e.New))
		case *Delete:
			a.replace(rowsOf[group](a.t, e.Data), nil)
		case *Progress:
			for _, g := range a.rows {
				if g.Least == last {
					return
				}
			}
		}
	}
}

func (a *groups) replace(old, with []group) {
	for _, g := range old {
		if a.rows[g.G] != g {
			a.t.Errorf("group %d was %+v before, now it is said to have been %+v", g.G, a.rows[g.G], g)
		}
		delete(a.rows, g.G)
	}
	for _, g := range with {
		if _, exists := a.rows[g.G]; exists {
			a.t.Errorf("group %d was told twice", g.G)
		}
		a.rows[g.G] = g
	}
}
