package backup

import (
	"context"
	"io"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// createTableWithLostFile creates a table whose manifest lists dataPart, which does not exist.
func createTableWithLostFile(t *testing.T, k *Server) (drop func()) {
	t.Helper()
	write := func(mutations []mutation.Mutation, err error) {
		t.Helper()
		if err == nil {
			_, err = materializer.NewWriter(k.o.Log).Write(t.Context(), &mutation.Batch{Caller: "root", Mutations: mutations})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m := k.o.State.(*materializer.Materializer)
	schema := &row.Schema{Version: 1, Key: []int{0}, Columns: []row.Column{{Name: "n", NotNull: true, Type: datum.Type{Kind: datum.BigInt}}}}
	table, mutations, err := ddl.Edit(m.Catalog()).CreateTable(&catalog.Table{Namespace: "app", Name: "t", Partitions: 1, Versions: []*row.Schema{schema}}, 1)
	write(mutations, err)
	v, err := m.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	commit := manifest.Commit{Table: table, Flush: 1, Files: []manifest.File{{Path: dataPart}}}
	batches, err := commit.Batches(v, manifest.DefaultBatchBytes)
	write(batches[0].Mutations, err)
	return func() { write(ddl.Edit(m.Catalog()).DropTable(m.Catalog().TableByID(table.ID), false).Result()) }
}

func TestBackupAfterDroppingATableWithALostFile(t *testing.T) {
	t.Parallel()
	for name, fetchError := range map[string]error{"single node": nil, "cluster": problem.New(problem.Internal, "lost")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k, store := newTestServer(t, clock.NewManual(time.Time{}), time.Hour)
			k.o.Ensure = func(context.Context, []manifest.File) error { return fetchError }
			drop := createTableWithLostFile(t, k)
			id := mustBegin(t, k)
			fetch := func() error {
				p, err := k.Part(t.Context(), id, dataPart)
				if err != nil {
					return err
				}
				defer p.Close()
				return errorOf(p.Send(t.Context(), io.Discard))
			}
			if err := fetch(); !problem.Is(err, problem.Internal) || !store.Held() {
				t.Errorf("before the drop: %v, held %v", err, store.Held())
			}
			drop()
			if err := fetch(); !problem.Is(err, problem.NotFound) || store.Held() {
				t.Errorf("after the drop: %v, held %v", err, store.Held())
			}
			next, err := k.Begin(t.Context(), false)
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range next.Parts {
				if p.Name == dataPart {
					t.Error("the next backup includes the file of the dropped table")
				}
			}
		})
	}
}

func TestBackupAfterDroppingATableWithADamagedFile(t *testing.T) {
	t.Parallel()
	k, store := newTestServer(t, clock.NewManual(time.Time{}), time.Hour)
	drop := createTableWithLostFile(t, k)
	empty, err := store.Create(dataPart)
	if err == nil {
		err = empty.Commit()
	}
	if err != nil {
		t.Fatal(err)
	}
	p, err := k.Part(t.Context(), mustBegin(t, k), dataPart)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, err := p.Send(t.Context(), io.Discard); err != nil || !store.Held() { // the client rejects it
		t.Errorf("before the drop: %v, held %v", err, store.Held())
	}
	drop()
	if _, err := p.Send(t.Context(), io.Discard); !problem.Is(err, problem.NotFound) || store.Held() {
		t.Errorf("after the drop: %v, held %v", err, store.Held())
	}
}
