package ingest

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// exhaust takes all memory for input until the returned function is called.
func exhaust(ctx context.Context, b *admission.MemoryBudget) (release func()) {
	var all []*admission.Input
	for {
		in := b.NewInput(ctx, time.Millisecond)
		if in.Add(ctx, 256<<10) != nil {
			break
		}
		all = append(all, in)
	}
	return func() {
		for _, in := range all {
			in.Close()
		}
	}
}

func TestLoadIsRefusedOnlyBeforeItsFirstWrite(t *testing.T) {
	t.Parallel()
	var refused, slowed recorder
	body := rowsBody(5000)
	end := strings.LastIndex(body, "}")
	body = body[:end] + strings.Repeat(" ", 512<<10) + body[end:] // the last row exceeds what the load has reserved
	first := refused.loader(t, strings.NewReader(body), "", rowjson.AnyRow())
	second := slowed.loader(t, strings.NewReader(body), "", rowjson.AnyRow())
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), admission.NewMemoryBudget(nil, 256<<20)
		release := exhaust(ctx, b)
		first.Memory = b.NewInput(ctx, time.Second)
		if err := first.Run(ctx); !problem.Is(err, problem.Overloaded) || len(refused.batches) > 0 {
			t.Errorf("got %v after %d writes, want a refusal without any", err, len(refused.batches))
		}
		first.Memory.Close()
		release()

		began := time.Now()
		second.Memory = b.NewInput(ctx, time.Second)
		second.Write = func(ctx context.Context, batch *mutation.Batch) (materializer.WriteReceipt, error) {
			if len(slowed.batches) == 0 { // others take the memory, also that which this load frees
				synctest.Wait()
				release, hog := exhaust(ctx, b), b.NewInput(ctx, 0)
				if err := hog.Add(admission.WithLocks(ctx), 256<<20); err != nil {
					t.Error(err)
				}
				time.AfterFunc(time.Hour, func() { release(); hog.Close() })
			}
			return slowed.write(ctx, batch)
		}
		if err := second.Run(ctx); err != nil || second.Result.Rows != 5000 || time.Since(began) < time.Hour {
			t.Errorf("%d rows are written after %v: %v", second.Result.Rows, time.Since(began), err)
		}
		if requests, _ := b.Used(); requests != 0 {
			t.Errorf("the written chunks still hold %d bytes", requests)
		}
	})
}
