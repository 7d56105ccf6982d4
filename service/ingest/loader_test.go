package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// recorder is a fake log that records batches. It assigns sequential offsets, and fails the batch
// numbered failAt.
type recorder struct {
	mu      sync.Mutex
	batches []*mutation.Batch
	running int
	failAt  int // 1-based; 0: never
	fault   error
	next    log.Offset
}

func (r *recorder) write(_ context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running++; r.running > 1 {
		panic("two chunks in flight")
	}
	defer func() { r.running-- }()
	r.batches = append(r.batches, b)
	if len(r.batches) == r.failAt {
		return materializer.WriteReceipt{}, r.fault
	}
	var w materializer.WriteReceipt
	w.Position = log.PositionOf(log.Part{Group: 1, Index: log.Index(len(r.batches))})
	for range b.Mutations {
		w.Applied = append(w.Applied, mutation.Applied{Done: true, Offset: r.next})
		r.next++
	}
	return w, nil
}

// quakes is a table of earthquakes.
func quakes(t *testing.T) *catalog.Table {
	t.Helper()
	m, err := materializer.New(materializer.Options{Backend: func(func() error) (storage.Backend, error) { return nil, errors.ErrUnsupported }})
	if err != nil {
		t.Fatal(err)
	}
	columns := []row.Column{
		{ID: 1, Name: "id", Type: datum.Type{Kind: datum.Text}, NotNull: true},
		{ID: 2, Name: "felt", Type: datum.Type{Kind: datum.Integer}},
		{ID: 3, Name: "place", Type: datum.Type{Kind: datum.Text}},
	}
	table, _, err := ddl.Edit(m.Catalog()).CreateTable(&catalog.Table{
		Namespace: "default", Name: "quakes", Versions: []*row.Schema{{Version: 1, Columns: columns, Key: []int{0}}},
	}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func (r *recorder) loader(t *testing.T, body io.Reader, key string, cond rowjson.Precondition) *Loader {
	t.Helper()
	d := rowjson.NewDrafter(quakes(t), identity.Root, 0, drafting.NewIDs(1), rowjson.Upsert, cond)
	return &Loader{Rows: tabular.NewJSON(body, nil, 1<<20), Drafter: d, Write: r.write, Key: key, Caller: "root"}
}

func rowsBody(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "{\"id\":\"k%d\"}\n", i)
	}
	return b.String()
}

func TestIngestCutsChunksInOrder(t *testing.T) {
	t.Parallel()
	for n, want := range map[int][]int{0: nil, 1: {1}, 999: {999}, 1000: {1000}, 1001: {1000, 1}, 2500: {1000, 1000, 500}} {
		var r recorder
		in := r.loader(t, strings.NewReader(rowsBody(n)), "", rowjson.AnyRow())
		if err := in.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		var have []int
		for _, b := range r.batches {
			have = append(have, len(b.Mutations))
		}
		if fmt.Sprint(have) != fmt.Sprint(want) || in.Result.Rows != int64(n) {
			t.Errorf("%d rows: chunks %v, kept %d", n, have, in.Result.Rows)
		}
	}
}

func TestIngestCutsByBytes(t *testing.T) {
	t.Parallel()
	row := func(size int) string { return `{"id":"a","place":"` + strings.Repeat("x", size) + `"}` }
	var r recorder
	body := strings.Join([]string{row(600 << 10), row(600 << 10), row(10), row(1<<20 - 100), row(10)}, "\n")
	in := r.loader(t, strings.NewReader(body), "", rowjson.AnyRow())
	if err := in.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(r.batches) != 3 || len(r.batches[1].Mutations) != 2 {
		t.Errorf("%d chunks", len(r.batches))
	}
}

func TestIngestKeepsAPrefix(t *testing.T) {
	t.Parallel()
	refused := problem.New(problem.DuplicateKey, "key k1500 already exists")
	for name, c := range map[string]struct {
		body    string
		failAt  int
		fault   error
		kept    int64
		code    problem.Code
		batches int
	}{
		"refused":              {rowsBody(5000), 2, refused, 1000, problem.DuplicateKey, 2},
		"refused at once":      {rowsBody(10), 1, refused, 0, problem.DuplicateKey, 1},
		"broken JSON":          {rowsBody(2500) + `{"id":` + "\n" + rowsBody(10), 0, nil, 2000, problem.BadJSON, 2},
		"broken in the first":  {rowsBody(20) + `{"id":}` + "\n" + rowsBody(10), 0, nil, 0, problem.BadJSON, 0},
		"wrong value":          {rowsBody(1000) + `{"id":"a","felt":"x"}`, 0, nil, 1000, problem.InvalidValue, 1},
		"refused, then broken": {rowsBody(1500) + `{"id":}`, 1, refused, 0, problem.DuplicateKey, 1},
	} {
		r := recorder{failAt: c.failAt, fault: c.fault}
		in := r.loader(t, strings.NewReader(c.body), "", rowjson.AnyRow())
		err := in.Run(t.Context())
		if p := problem.As(err); p == nil || p.Code != c.code || in.Result.Rows != c.kept || len(r.batches) != c.batches {
			t.Errorf("%s: %v, kept %d, %d batches", name, err, in.Result.Rows, len(r.batches))
		}
		if in.Result.Position.IsZero() != (c.kept == 0) {
			t.Errorf("%s: result %+v", name, in.Result)
		}
		if r.running != 0 {
			t.Errorf("%s: a write goes on", name)
		}
	}
}

func TestIngestNamesTheRow(t *testing.T) {
	t.Parallel()
	var r recorder
	err := r.loader(t, strings.NewReader(rowsBody(1234)+`{"id":"a","felt":"x"}`), "", rowjson.AnyRow()).Run(t.Context())
	if p := problem.As(err); p == nil || !strings.HasPrefix(p.Message, `row 1235: column "felt": `) {
		t.Error(err)
	}
}

func TestUnknownOutcomeIsSaid(t *testing.T) {
	t.Parallel()
	r := recorder{failAt: 2, fault: problem.New(problem.Timeout, "the outcome is unknown")}
	in := r.loader(t, strings.NewReader(rowsBody(3000)), "", rowjson.AnyRow())
	if err := in.Run(t.Context()); err == nil || !in.Result.Unknown || in.Result.Rows != 1000 {
		t.Errorf("%v, %+v", err, in.Result)
	}
}

// identify returns the keys and fingerprints of the chunks of body.
func identify(t *testing.T, body io.Reader, key string) []string {
	t.Helper()
	var r recorder
	if err := r.loader(t, body, key, rowjson.AnyRow()).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, b := range r.batches {
		ids = append(ids, fmt.Sprintf("%s=%x", b.IdempotencyKey, b.Fingerprint))
	}
	return ids
}

func TestIdempotencyOfChunks(t *testing.T) {
	t.Parallel()
	body := rowsBody(2500)
	first := identify(t, strings.NewReader(body), "k")
	if len(first) != 3 || !strings.HasPrefix(first[0], "k/0=") || !strings.HasPrefix(first[2], "k/2=") {
		t.Fatalf("chunks %v", first)
	}
	again := identify(t, iotest.HalfReader(strings.NewReader(body)), "k")
	if fmt.Sprint(again) != fmt.Sprint(first) {
		t.Errorf("the same body in other pieces: %v, want %v", again, first)
	}
	array := "[" + strings.ReplaceAll(strings.TrimSpace(body), "\n", ",") + "]"
	if same := identify(t, strings.NewReader(array), "k"); fmt.Sprint(same) != fmt.Sprint(first) {
		t.Errorf("the same rows as an array: %v, want %v", same, first)
	}
	// A prefix of the body is a different body, so its last chunk has a different fingerprint.
	shorter := identify(t, strings.NewReader(rowsBody(1000)), "k")
	if len(shorter) != 1 || shorter[0] == first[0] {
		t.Errorf("a body of the first chunk alone has its fingerprint: %v", shorter)
	}
	// A later chunk depends on all the rows before it.
	changed := identify(t, strings.NewReader(strings.Replace(body, "k5\"", "K5\"", 1)), "k")
	for i := range first {
		if changed[i] == first[i] {
			t.Errorf("chunk %d of another body has the same fingerprint", i)
		}
	}
	if none := identify(t, strings.NewReader(body), ""); none[0] != "=0" {
		t.Errorf("without a key: %v", none)
	}
}

func TestConditionsAreForOneRow(t *testing.T) {
	t.Parallel()
	var r recorder
	err := r.loader(t, strings.NewReader(rowsBody(2)), "", rowjson.Precondition{Version: 7}).Run(t.Context())
	if !problem.Is(err, problem.BadRequest) || len(r.batches) != 0 {
		t.Errorf("%v, %d batches", err, len(r.batches))
	}
	if err := r.loader(t, strings.NewReader(rowsBody(1)), "", rowjson.Precondition{Version: 7}).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if m := r.batches[0].Mutations[0]; m.Version != 7 || m.Op != mutation.Upsert {
		t.Errorf("mutation %+v", m)
	}
}
