package subscribe

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/tag"
)

// retain deletes all changes of t so far from the log, as retention does once they are flushed.
func (r *rig) retain(t *catalog.Table) {
	r.t.Helper()
	flushed, starts := r.state.Catalog().TableByID(catalog.SystemFlushed), r.state.Catalog().TableByID(catalog.SystemLogStarts)
	var mutations []mutation.Mutation
	for i := range t.Partitions {
		p := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		end := r.log.End(p)
		if end == 0 {
			continue
		}
		last, err := r.log.Read(p, end-1, 1)
		if err != nil {
			r.t.Fatal(err)
		}
		start := logstart.Record{Start: log.Start{Offset: end, Index: last[0].Index}}
		mutations = append(mutations, r.put(flushed, t.ID, i, end, 1))
		m, err := starts.RowMutation(mutation.Upsert, logstart.Row(p, start, 1))
		if err != nil {
			r.t.Fatal(err)
		}
		mutations = append(mutations, m)
	}
	r.write(mutations...)
}

// TestReset removes changes that two subscribers have not received: one that resumes, and one that
// is connected and behind.
func TestReset(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour, BufferBytes: 1}) // nothing may wait in memory
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v BIGINT")
	old := r.write(r.put(table, 1, 1)).Position
	following := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t"})
	until(t, following, isReady)
	r.write(r.put(table, 2, 2), r.put(table, 1, 3))
	var last log.Position
	for r.gauge("kalam_subscribe_attached") > 0 { // until the feed has let it go
		r.write(r.put(table, 3, 1))
		last = r.write(r.remove(table, 3)).Position
	}
	r.retain(table)

	upToDate := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t", From: &last})
	if got := until(t, upToDate, isReady); len(got) != 2 {
		t.Errorf("who has seen all that is gone: %v", got)
	}
	onResume := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t", From: &old})
	for name, s := range map[string]*Subscription{"on resume": onResume, "while following": following} {
		got := until(t, s, isReady)
		if got[0].Type == event.Subscribed {
			got = got[1:]
		}
		if len(got) != 4 || got[0].Type != event.Reset || got[1].Type != event.InitialRow || got[2].Type != event.InitialRow || !strings.Contains(got[0].Data, `"reason":"the changes after 1:`) {
			t.Errorf("%s: got %v", name, got)
			continue
		}
		if at := got[3].Cursor.String(); got[0].Cursor.Tag() != tag.Void || !strings.Contains(got[0].Data, `"position":"`+at+`"`) {
			t.Errorf("%s: reset %v, ready at %s", name, got[0], at)
		}
	}
	r.write(r.put(table, 3, 3))
	exactly(t, onResume, 1)
	exactly(t, following, 1)
	exactly(t, upToDate, 1)
}

// TestRetentionDuringInitialRows removes rows from the log of a stream that has no data files, while
// they are being sent.
func TestRetentionDuringInitialRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("s", catalog.Stream, 1, 0, "id BIGINT")
	r.write(r.put(table, 1), r.put(table, 2))
	all := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM s", Snapshot: true})
	last := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM s", Snapshot: true, LastRows: 1})
	r.retain(table)
	for _, s := range []*Subscription{all, last} {
		if got := until(t, s, isReady); len(got) != 2 {
			t.Errorf("got %v", got)
		}
	}
}

// TestPositionOfAnotherCluster resumes in logs with the same content, as restores of one backup have.
func TestPositionOfAnotherCluster(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	resumeIn := func(cluster string, from *log.Position) []received {
		r.options.Cluster, r.options.Origin = cluster, "origin"
		r.restart()
		return until(t, r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t", From: from}), isReady)
	}
	restored := resumeIn("restored", &resumeIn("origin", nil)[1].Cursor)
	if restored[1].Type != event.Ready {
		t.Errorf("a position that the backup contains gives %v", restored)
	}
	if got := resumeIn("restored again", &restored[1].Cursor); got[1].Type != event.Reset {
		t.Errorf("a position of another restore gives %v", got)
	}
}

// TestResetOfAStream expects the rows that the log has kept.
func TestResetOfAStream(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("s", catalog.Stream, 1, 0, "id BIGINT")
	old := r.write(r.put(table, 1)).Position
	r.write(r.put(table, 2))
	r.retain(table)
	r.write(r.put(table, 3))
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM s", From: &old})
	got := until(t, s, isReady)
	if len(got) != 4 || got[1].Type != event.Reset || got[2].Type != event.InitialRow || !strings.Contains(got[2].Data, `"id":3`) {
		t.Errorf("got %v", got)
	}
}

func TestSchemaChanges(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v BIGINT", "w BIGINT")
	goesOn := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t WHERE v > 0"})
	until(t, goesOn, isReady)
	usesW := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t WHERE w > 0"})
	until(t, usesW, isReady)
	r.write(r.put(table, 1, 1, 1))
	exactly(t, goesOn, 1)
	exactly(t, usesW, 1)

	table = r.alter(table, func(s *row.Schema) { s.Columns = append(s.Columns, numbered(column(t, "x TEXT"), 10)) })
	r.write(r.put(table, 1, 1, 2, "new"))
	expect(t, exactly(t, goesOn, 1), `update {"old":{"id":1,"v":1,"w":1},"new":{"id":1,"v":1,"w":2},"partition":`+r.partitionOf(table, 1)+`,"offset":1,"timestamp":T}`)
	table = r.alter(table, func(s *row.Schema) { s.Columns = append(s.Columns[:2:2], s.Columns[3:]...) })
	r.write(r.put(table, 2, 2, "only v"))
	if got := exactly(t, usesW, 1); got[0].Type != event.Failed || !strings.Contains(got[0].Data, `"unknown_column"`) {
		t.Errorf("the query that names the dropped column got %v", got)
	}
	got := until(t, goesOn, isReady)
	if got[0].Type != event.Subscribed || !strings.Contains(got[0].Data, `"name":"x"`) || got[1].Type != event.Reset || !strings.Contains(fmt.Sprint(got), `{"id":1,"v":1,"x":"new"}`) {
		t.Errorf("the query with * got %v", got)
	}
}

// TestSchemaChangeThatEndsOtherQueries lets the feed drop most of its queries while it recompiles them in a
// random order.
func TestSchemaChangeThatEndsOtherQueries(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "v BIGINT", "w BIGINT")
	for i := range 50 {
		until(t, r.subscribe(testContext(t), Request{SQL: fmt.Sprint("SELECT id FROM t WHERE w > ", i)}), isReady)
	}
	goesOn := r.subscribe(testContext(t), Request{SQL: "SELECT id, v FROM t"})
	until(t, goesOn, isReady)
	table = r.alter(table, func(s *row.Schema) { s.Columns = s.Columns[:2] })
	r.write(r.put(table, 1, 1))
	if got := exactly(t, goesOn, 1); !strings.Contains(got[0].Data, `{"id":1,"v":1}`) {
		t.Error(got)
	}
}

func numbered(c row.Column, id uint32) row.Column {
	c.ID = id
	return c
}

// alter adds a schema version.
func (r *rig) alter(t *catalog.Table, change func(*row.Schema)) *catalog.Table {
	r.t.Helper()
	next := *t.Schema()
	next.Version++
	next.Columns = append([]row.Column(nil), next.Columns...)
	change(&next)
	altered := *t
	altered.Versions = append(append([]*row.Schema(nil), t.Versions...), &next)
	mutations, err := ddl.Edit(r.state.Catalog()).ReplaceTable(&altered, 1).Result()
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(mutations...)
	return r.state.Catalog().TableByID(t.ID)
}

// TestBudget lets a subscriber fall far behind. Its memory must not grow with the number of missed
// changes, and it must get all of them.
func TestBudget(t *testing.T) {
	t.Parallel()
	const budget = 64 << 10
	r := newRig(t, Options{BufferBytes: budget, Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v TEXT")
	text := strings.Repeat("x", 1000)
	s := r.subscribe(testContext(t), Request{SQL: "SELECT * FROM t"})
	until(t, s, isReady)
	const batches, size = 100, 50
	for b := range batches {
		var batch []mutation.Mutation
		for i := range size {
			batch = append(batch, r.put(table, b*size+i, text))
		}
		r.write(batch...)
	}
	most, seen := 0, 0
	for seen < batches*size {
		d, err := s.Next(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		seen += len(d.Events)
		held := int(r.registry.feeds.Backlog())
		if s.out.HasEvents() {
			held += s.out.Batch().Memory()
		}
		if changes := s.table.source.(*rowSource).changes; changes != nil {
			for _, record := range changes.Pending {
				held += len(record.Data)
			}
		}
		most = max(most, held)
	}
	entry := size * 1200
	if most > budget+entry {
		t.Errorf("held %d bytes of %d written", most, batches*entry)
	}
	t.Logf("held %d bytes at most", most)
}
