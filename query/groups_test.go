package query

import (
	"context"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// cutOff changes the catalog and tells no other Raft group, as if the node had stopped in between.
func (s *stack) cutOff(ms []mutation.Mutation, err error) {
	s.Helper()
	s.must(err)
	_, err = materializer.NewWriter(s.log).Write(context.Background(), &mutation.Batch{Mutations: ms})
	s.must(err)
}

// table returns a table that does not live in the first group.
func (s *stack) table(name string) *catalog.Table {
	s.Helper()
	t, err := s.state.Catalog().Table("default", name)
	s.must(err)
	if s.log.GroupOf(log.Partition{Table: t.ID}) == 1 {
		s.Fatalf("%s lives in the first group", name)
	}
	return t
}

// TestChangesOfTheCatalogCutOffBetweenGroups: what was defined works at once, what was dropped is
// gone and stays so.
func TestChangesOfTheCatalogCutOffBetweenGroups(t *testing.T) {
	s := openGroups(t, 3)
	s.exec("CREATE TABLE t (id BIGINT PRIMARY KEY, v TEXT)")
	like := *s.table("t")
	like.Name = "u"
	_, ms, err := ddl.Edit(s.state.Catalog()).CreateTable(&like, 1)
	s.cutOff(ms, err)
	u := s.table("u")
	if s.state.Exists(u.ID) {
		t.Fatal("the group knows the table already")
	}
	if got := s.exec("SELECT count(*) FROM u").lines(); got != "0\n" {
		t.Errorf("a table that its group does not know has %s", got)
	}
	if _, err := s.run("SELECT v FROM u WHERE id = 1"); err != nil {
		t.Errorf("a key of it: %v", err)
	}
	s.exec("INSERT INTO u VALUES (1, 'one')")

	wider := *u
	added := row.Column{ID: 3, Name: "n", Type: datum.Type{Kind: datum.BigInt}}
	wider.Versions = append(wider.Versions[:1:1], &row.Schema{Version: 2, Columns: append(u.Schema().Columns[:2:2], added), Key: u.Schema().Key})
	ms, err = ddl.Edit(s.state.Catalog()).ReplaceTable(&wider, 2).Result()
	s.cutOff(ms, err)
	s.exec("INSERT INTO u VALUES (2, 'two', 22)")
	if got := s.exec("SELECT * FROM u ORDER BY id").lines(); got != "1 | one | NULL\n2 | two | 22\n" {
		t.Errorf("after a column was added:\n%s", got)
	}

	late, err := u.RowMutation(mutation.Insert, []datum.Value{datum.IntOf(datum.BigInt, 3), datum.TextOf("late")})
	s.must(err)
	ms, err = ddl.Edit(s.state.Catalog()).DropTable(s.table("u"), false).Result()
	s.cutOff(ms, err)
	if _, err := s.run("SELECT * FROM u"); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("a dropped table: %v", err)
	}
	dropped := false
	s.state.OnDrop(func(id log.TableID) { dropped = dropped || id == u.ID })
	s.must(s.writer.CopyDefinitions(context.Background()))
	if !dropped || s.state.Exists(u.ID) {
		t.Error("its group keeps it")
	}
	if _, err := s.writer.Write(context.Background(), &mutation.Batch{Mutations: []mutation.Mutation{late}}); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("a write that comes late: %v", err)
	}
}

// TestWritesToTablesOfSeveralGroups: one batch writes to one group.
func TestWritesToTablesOfSeveralGroups(t *testing.T) {
	s := openGroups(t, 2)
	s.exec("CREATE TABLE a (id BIGINT PRIMARY KEY); CREATE TABLE b (id BIGINT PRIMARY KEY); CREATE TABLE c (id BIGINT PRIMARY KEY)")
	row := func(name string, id int64) mutation.Mutation {
		table, err := s.state.Catalog().Table("default", name)
		s.must(err)
		m, err := table.RowMutation(mutation.Insert, []datum.Value{datum.IntOf(datum.BigInt, id)})
		s.must(err)
		return m
	}
	write := func(ms ...mutation.Mutation) error {
		_, err := s.writer.Write(context.Background(), &mutation.Batch{Mutations: ms})
		return err
	}
	if err := write(row("a", 1), row("b", 1)); !problem.Is(err, problem.NotAtomic) || problem.As(err).Hint == "" {
		t.Errorf("tables of two groups: %v", err)
	}
	s.must(write(row("a", 2), row("c", 2)))
	if got := s.exec("SELECT (SELECT count(*) FROM a), (SELECT count(*) FROM b), (SELECT count(*) FROM c)").lines(); got != "1 | 0 | 1\n" {
		t.Errorf("rows: %s", got)
	}
}
