package query

import (
	"context"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// TestTableAsIsUnseen: nobody finds a table that CREATE TABLE AS still fills, whatever ends the
// statement then.
func TestTableAsIsUnseen(t *testing.T) {
	for _, test := range []struct {
		name string
		end  func(s *stack, cancel func()) // the statement, which has no end of its own
	}{
		{"cancelled", func(_ *stack, cancel func()) { cancel() }},
		{"the schema goes", func(s *stack, _ func()) { s.exec("DROP SCHEMA shop") }},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openGroups(t, 2)
			s.exec("CREATE SCHEMA shop")
			ctx, cancel := context.WithCancel(as("root"))
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				ended <- s.Run(ctx, Request{SQL: "CREATE TABLE shop.big (PRIMARY KEY (id)) AS SELECT i AS id FROM range(10000000000) t(i)"}, &collect{})
			}()
			var unseen *catalog.Table
			s.eventually(func() bool { unseen = unseenTable(s.state.Catalog()); return unseen != nil })
			for _, name := range []string{"shop.big", unseen.QualifiedName()} {
				if err := s.Run(as("root"), Request{SQL: "SELECT * FROM " + name}, &collect{}); !problem.Is(err, problem.UnknownTable) {
					t.Errorf("SELECT from %s gives %v", name, err)
				}
			}
			var shown collect
			s.must(s.Run(as("root"), Request{SQL: "SHOW TABLES FROM shop"}, &shown))
			if got := shown.results[0].lines(); got != "" {
				t.Errorf("SHOW TABLES tells of %s", got)
			}
			test.end(s, cancel)
			if err := <-ended; err == nil || strings.Contains(err.Error(), unseen.Name) {
				t.Errorf("the statement ended with %v", err)
			}
			s.eventually(func() bool { return unseenTable(s.state.Catalog()) == nil })
		})
	}
}

// TestTableAsLosesItsName: another table takes the name while CREATE TABLE AS fills its own.
func TestTableAsLosesItsName(t *testing.T) {
	s := openStack(t)
	for {
		ended := make(chan error, 1)
		go func() {
			ended <- s.Run(as("root"), Request{SQL: "CREATE TABLE big (PRIMARY KEY (id)) AS SELECT i AS id FROM range(20000) t(i)"}, &collect{})
		}()
		s.eventually(func() bool { return unseenTable(s.state.Catalog()) != nil || len(ended) > 0 })
		_, err := s.run("CREATE TABLE big (x INTEGER PRIMARY KEY)")
		got := <-ended
		if err == nil {
			if !problem.Is(got, problem.DuplicateTable) || strings.Contains(got.Error(), "_0") {
				t.Errorf("the statement ended with %v", got)
			}
			return
		}
		s.must(got) // it was faster: once more
		s.exec("DROP TABLE big")
	}
}

// TestTableOfARemovedNode: the node that leads drops what one that is no member any more has left
// behind.
func TestTableOfARemovedNode(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE items (id INTEGER PRIMARY KEY)")
	items, err := s.state.Catalog().Table("default", "items")
	s.must(err)
	const gone = 7
	_, ms, err := ddl.Edit(s.state.Catalog()).CreateHidden(&catalog.Table{Namespace: "default", Name: "copy", Kind: catalog.Shared, Partitions: 1, Versions: items.Versions}, gone, "_left", 1)
	s.must(err)
	_, err = s.writer.Write(as("root"), &mutation.Batch{Mutations: ms})
	s.must(err)
	s.eventually(func() bool { return unseenTable(s.state.Catalog()) == nil })
}

func unseenTable(c *catalog.Catalog) *catalog.Table {
	for _, t := range c.AllTables() {
		if t.FilledBy != 0 {
			return t
		}
	}
	return nil
}

func (s *stack) eventually(holds func() bool) {
	s.Helper()
	// The pauses grow, so that the checks do not slow down the work that they wait for.
	for began := time.Now(); !holds(); time.Sleep(time.Millisecond + time.Since(began)/10) {
		if time.Since(began) > 5*time.Minute {
			s.Fatal("not within five minutes")
		}
	}
}
