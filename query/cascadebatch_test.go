package query

import (
	"errors"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// A producer does not choose its batches, so they must not affect the result.
func TestCascadesFollowEachRowOfABatch(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE, p INT REFERENCES t (u) ON DELETE CASCADE ON UPDATE CASCADE) WITH (dead_letters = true);
		INSERT INTO t VALUES (0, 0, 0), (1, 1, 0), (2, 2, 0), (3, 3, 1), (4, 4, 2)`)
	table, err := s.state.Catalog().Table(catalog.DefaultNamespace, "t")
	s.must(err)
	write := func(rows ...[]int64) error { // a key alone is a deletion
		var b mutation.Batch
		for _, r := range rows {
			var values []datum.Value
			for _, n := range r {
				values = append(values, datum.IntOf(datum.Integer, n))
			}
			m, err := table.KeyMutation(mutation.Remove, values[:1])
			if len(r) > 1 {
				m, err = table.RowMutation(mutation.Upsert, values)
			}
			s.must(err)
			b.Mutations = append(b.Mutations, m)
		}
		_, err := s.writer.Write(t.Context(), &b)
		return err
	}
	s.must(write([]int64{1}, []int64{1, 1, 0}, []int64{3, 3, 1}, []int64{1, 7, 0}, []int64{1, 8, 0}, []int64{2, 7, 0}))
	if got := s.exec("SELECT p FROM t WHERE id > 2 ORDER BY id").lines(); got != "8\n7\n" {
		t.Errorf("the children refer to %q", got)
	}
	if r, _ := errors.AsType[*rejection.Refusal](write([]int64{5, 5, 99}, []int64{6, 5, 0})); r == nil || r.Mutation != 0 {
		t.Errorf("the orphan must be rejected before its duplicate: %+v", r)
	}
	if r, _ := errors.AsType[*rejection.Refusal](write([]int64{4}, []int64{6, 6, 4})); r == nil || r.Mutation != 1 {
		t.Errorf("the orphan must be rejected, not the deletion before it: %+v", r)
	}
	s.exec("ALTER TABLE t DROP CONSTRAINT t_p_fkey; ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES t (u) ON UPDATE CASCADE")
	if r, _ := errors.AsType[*rejection.Refusal](write([]int64{2}, []int64{6, 6, 7})); r == nil || r.Mutation != 0 {
		t.Errorf("the deletion of a parent must be rejected, not its next child: %+v", r)
	}
	if _, err := s.run("INSERT INTO t VALUES (1, 20, 0), (1, 21, 0) ON CONFLICT (id) DO UPDATE SET u = excluded.u"); !problem.Is(err, problem.Cardinality) {
		t.Errorf("a statement has changed a parent twice: %v", err)
	}
}

func TestTwoCascadesChangeOneParent(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE n (id INT PRIMARY KEY);
		CREATE TABLE edges (a INT REFERENCES n ON UPDATE CASCADE, b INT REFERENCES n ON UPDATE CASCADE, PRIMARY KEY (a, b));
		CREATE TABLE labels (a INT, b INT, FOREIGN KEY (a, b) REFERENCES edges ON UPDATE CASCADE);
		CREATE TABLE notes (a INT REFERENCES n ON UPDATE CASCADE, b INT, FOREIGN KEY (a, b) REFERENCES edges ON UPDATE CASCADE);
		INSERT INTO n VALUES (1), (2); INSERT INTO edges VALUES (1, 2); INSERT INTO labels VALUES (1, 2); INSERT INTO notes VALUES (1, 2);
		UPDATE n SET id = id + 10`)
	if got := s.exec("SELECT a * 100 + b FROM labels NATURAL JOIN notes").lines(); got != "1112\n" {
		t.Errorf("the label belongs to %s", got)
	}
}

func TestUpsertWithoutItsSerialKeyReplacesNothing(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id SERIAL PRIMARY KEY); INSERT INTO t VALUES (1)")
	table, err := s.state.Catalog().Table(catalog.DefaultNamespace, "t")
	s.must(err)
	m, _, err := drafting.NewDrafter(table, identity.Root, 0, s.IDs).Put(mutation.Upsert, make([]datum.Value, 1), []bool{false})
	s.must(err)
	if _, err := s.writer.Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{m}}); !problem.Is(err, problem.DuplicateKey) {
		t.Errorf("got %v, want a duplicate key", err)
	}
}
