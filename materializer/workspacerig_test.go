package materializer

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
)

// twin evaluates each statement of a transaction both in memory, and in chunks on disk.
type twin struct {
	*script
	disk *Workspace
	rng  *rand.Rand
	kept [][]mutation.Mutation // the statements that have succeeded
}

func (r *largeRig) workspace(o spill.Options) *Workspace {
	o.Dir = r.t.TempDir()
	w, err := r.m.NewWorkspace(1, o)
	r.ok(err)
	r.t.Cleanup(w.Close)
	return w
}

func errorWithDetail(err error) string {
	if r, ok := errors.AsType[*rejection.Refusal](err); ok {
		return fmt.Sprint(err, " ", r.Detail)
	}
	return fmt.Sprint(err)
}

// run adds a statement, whose chunks have a multiple of unit mutations.
func (x *twin) run(ms []mutation.Mutation, unit int) error {
	x.t.Helper()
	var got, want []string
	from, wantErr := len(x.preview.Applied), x.preview.Add(&mutation.Batch{Mutations: ms})
	for i, a := range x.preview.Applied[from:] {
		if a.Done && a.Partition.Table >= catalog.FirstUserTable {
			want = append(want, fmt.Sprint(i, *x.preview.Change(from + i)))
		}
	}
	err := x.inChunks(ms, unit*(1+x.rng.IntN(5)), func(i int, c *row.Change) {
		if c.Partition.Table >= catalog.FirstUserTable {
			got = append(got, fmt.Sprint(i, *c))
		}
	})
	if errorWithDetail(err) != errorWithDetail(wantErr) || err == nil && !slices.Equal(got, want) {
		x.t.Fatalf("on disk: %s, %v\nin memory: %s, %v", errorWithDetail(err), got, errorWithDetail(wantErr), want)
	}
	if err == nil {
		x.kept = append(x.kept, ms)
	}
	return err
}

func (x *twin) inChunks(ms []mutation.Mutation, size int, changed func(int, *row.Change)) (err error) {
	successors := constraint.Successors(ms)
	if len(successors) > 0 {
		ms = append(slices.Clone(ms[:len(ms)-1]), constraint.End{}.Mutation(ms[0].Partition.Table))
	}
	for at := 0; at < len(ms) && err == nil; at += size {
		c := Chunk{Mutations: ms[at:min(at+size, len(ms))], More: at+size < len(ms), Successors: map[int][]byte{}}
		c.Changed = func(i int, c *row.Change) error { changed(at+i, c); return nil }
		for i := range c.Mutations {
			c.Successors[i] = successors[at+i]
		}
		x.disk.Preview.Try(&mutation.Batch{Mutations: c.Mutations}) // as a policy does; it must leave no trace
		err = x.disk.Write(x.t.Context(), c)
	}
	return err
}

// savepoint returns the function that rolls back to it.
func (x *twin) savepoint() func() {
	mark, kept := x.disk.Mark(), len(x.kept)
	return func() {
		x.disk.Restore(mark)
		x.kept, x.preview = x.kept[:kept], x.m.NewPreview(1)
		for _, ms := range x.kept {
			x.ok(x.preview.Add(&mutation.Batch{Mutations: ms}))
		}
	}
}

func (x *twin) redefine(ms []mutation.Mutation, err error) error {
	x.t.Helper()
	x.ok(err)
	return x.run(append(ms, catalog.UseDefinitions()), len(ms)+1)
}

func (x *twin) addKey(table string, k catalog.Key, columns ...int) error {
	t := x.table(table)
	for i, c := range columns {
		k.Parts = append(k.Parts, catalog.KeyPart{Column: t.Schema().Columns[c].ID})
		if k.References != nil {
			k.References.Order = append(k.References.Order, i)
		}
	}
	k.Name = fmt.Sprint(table, t.LastIndex)
	a := ddl.Alter(t)
	id := a.PutKey(k).ID
	ms, err := x.edit().ReplaceTable(a.Table(), 1).Result()
	for p := range log.PartitionID(t.Partitions) {
		ms = append(ms, constraint.Build{Key: id, Partition: log.Partition{Table: t.ID, ID: p}, Validate: true}.Mutation())
	}
	return x.redefine(ms, err)
}

func (x *twin) reference(table log.TableID, key uint32) catalog.Key {
	action := func() catalog.Action {
		return []catalog.Action{catalog.NoAction, catalog.Restrict, catalog.SetNull, catalog.Cascade}[min(3, x.rng.IntN(12))]
	}
	deferred := x.rng.IntN(6) == 0
	return catalog.Key{Deferrable: deferred, Deferred: deferred, References: &catalog.Reference{Table: table, Key: key, OnDelete: action(), OnUpdate: action()}}
}

// createAll creates tables with the columns id, x and y: a tree, pairs of its rows, references to the
// pairs, and rows that share their key with the tree.
func (x *twin) createAll() {
	x.ok(x.redefine(x.edit().CreateNamespace("app", 1).Result()))
	for _, name := range []string{"tree", "pair", "leaf", "same", "events", "stream"} {
		def := usersTable(2)
		def.Name = name
		switch name {
		case "events":
			def.Kind, def.Versions[0].Key = catalog.Events, []int{0, 2}
		case "stream":
			def.Kind = catalog.Stream
		default:
			def.Versions[0].Columns = []row.Column{{Name: "id", Type: bigint}, {Name: "x", Type: bigint}, {Name: "y", Type: bigint}}
		}
		_, ms, err := x.edit().CreateTable(def, 1)
		x.ok(x.redefine(ms, err))
	}
	tree := x.table("tree").ID
	x.ok(errors.Join(
		x.addKey("tree", catalog.Key{}, 2), x.addKey("tree", x.reference(0, 0), 1),
		x.addKey("pair", catalog.Key{}, 1, 2), x.addKey("pair", x.reference(tree, 0), 1), x.addKey("pair", x.reference(tree, 0), 2),
		x.addKey("leaf", x.reference(x.table("pair").ID, 1), 1, 2),
		x.addKey("same", x.reference(tree, 0), 0), x.addKey("same", catalog.Key{Deferrable: true, Deferred: x.rng.IntN(2) == 0}, 1),
	))
}

const twinKeys = 12

func (x *twin) statement(ms []mutation.Mutation, end constraint.End) {
	x.t.Helper()
	x.run(append(ms, end.Mutation(x.table("tree").ID)), 3)
}

// fill writes rows that satisfy the keys unless earlier statements interfere.
func (x *twin) fill() {
	for _, name := range []string{"tree", "pair", "leaf", "same"} {
		var ms []mutation.Mutation
		for id := int64(twinKeys - 1); id >= 0; id-- {
			values := []datum.Value{big(id), big(id / 3), big(id)}
			if name == "same" {
				values[1] = big(id)
			}
			ms = append(ms, x.row(x.table(name), mutation.Upsert, values...))
		}
		x.statement(ms, constraint.End{})
	}
}

// move changes the primary keys of a range of rows, either among themselves or to unused ones.
func (x *twin) move(t *catalog.Table) {
	n := 1 + x.rng.IntN(twinKeys)
	from, shift := x.rng.IntN(twinKeys+1-n), x.rng.IntN(2)*100
	ms, end := make([]mutation.Mutation, 2*n), constraint.End{}
	for i, to := range x.rng.Perm(n) {
		id := int64(from + i)
		ms[i], ms[n+i] = x.key(t, mutation.Remove, big(id)), x.row(t, mutation.Insert, big(int64(from+to+shift)), big(id/3), big(id))
		end.Moves = append(end.Moves, constraint.Move{Remove: 2*n - i, Insert: n - i})
	}
	x.statement(ms, end)
}

func (x *twin) randomMutations(t *catalog.Table, kind int) []mutation.Mutation {
	id, value := x.rng.Int64N(twinKeys), func() datum.Value { return big(x.rng.Int64N(twinKeys + 1)) }
	m := x.row(t, mutation.Insert, big(id), value(), value())
	switch {
	case kind == 0:
		m = x.key(t, mutation.Remove, big(id))
	case kind == 1:
		m = x.patch(t, id, []string{"x", "y"}[x.rng.IntN(2)], lit(value()))
	case kind == 2:
		return []mutation.Mutation{x.event(id % 2), x.row(x.table("stream"), mutation.Insert, big(id), str("s"), value())}
	case kind == 3 && t.Keys[0].IsStrict():
		return []mutation.Mutation{constraint.Arbiter{Keys: []uint32{1}, Patches: true}.Mutation(&m), x.patch(t, id, "x", lit(value())), m}
	}
	m.Miss = mutation.Skip
	return []mutation.Mutation{m}
}

func (x *twin) randomStatement() {
	t := x.table([]string{"pair", "leaf", "same", "tree"}[min(3, x.rng.IntN(6))])
	switch kind := x.rng.IntN(20); kind {
	case 0, 1:
		x.fill()
	case 2, 3, 4, 5:
		x.move(t)
	case 6:
		x.statement(nil, constraint.End{Recheck: true, Modes: []constraint.Mode{{}}})
	case 7:
		x.addKey([]string{"leaf", "same"}[x.rng.IntN(2)], []catalog.Key{{}, x.reference(x.table("tree").ID, 1)}[x.rng.IntN(2)], 2)
	default:
		var ms []mutation.Mutation
		for range 1 + x.rng.IntN(6) {
			ms = append(ms, x.randomMutations(t, kind%5)...)
		}
		x.statement(ms, constraint.End{})
	}
}
