package admission

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

func TestReadAllCountsItsBuffer(t *testing.T) {
	t.Parallel()
	b := NewMemoryBudget(nil, testBudget)
	for _, size := range []int64{0, 1, freeBuffer - 1, freeBuffer, 3 * mib} {
		want := bytes.Repeat([]byte("abc"), mib)[:size]
		for _, length := range []int64{-1, size, size / 2, 2 * size} {
			in := b.NewInput(t.Context(), 0)
			got, added, err := in.ReadAll(t.Context(), iotest.HalfReader(bytes.NewReader(want)), length)
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%d bytes announced as %d: got %d, %v", size, length, len(got), err)
			}
			if requests, _ := b.Used(); requests < int64(cap(got))-inputStep || length == size && added > size+1 {
				t.Errorf("%d bytes announced as %d: %d are added, %d reserved", size, length, added, requests)
			}
			in.Remove(added)
			requireEmpty(t, b)
		}
	}
	var unlimited *Input
	if _, _, err := unlimited.ReadAll(t.Context(), iotest.ErrReader(io.ErrUnexpectedEOF), 5); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want the error of the reader", err)
	}
}

func TestSlowClientHoldsLittleMoreThanItHasSent(t *testing.T) {
	t.Parallel()
	for sent, most := range map[int]int64{1000: 0, 100 << 10: mib, 3 * mib: 6 * mib} {
		synctest.Test(t, func(t *testing.T) {
			b := NewMemoryBudget(nil, testBudget)
			r, w := io.Pipe()
			defer w.Close()
			go b.NewInput(t.Context(), 0).ReadAll(t.Context(), r, 64*mib)
			if _, err := w.Write(make([]byte, sent)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if requests, _ := b.Used(); requests > most {
				t.Errorf("after %d bytes, the client holds %d", sent, requests)
			}
		})
	}
}

// Each client needs more than is left once all have begun.
func TestInputsThatGrowTogetherAllComplete(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{4 * mib, 40 * mib} {
		synctest.Test(t, func(t *testing.T) {
			b, c := NewMemoryBudget(nil, testBudget), newCrowd()
			var used atomic.Int64
			upload := func(ctx context.Context) error {
				in, held := b.NewInput(ctx, 0), int64(0)
				defer in.Close()
				defer func() { used.Add(-held) }()
				for held < size {
					if err := in.Add(ctx, mib); err != nil {
						return err
					}
					held += mib
					if n := used.Add(mib); n > testBudget/4+2*size+100*inputStep {
						t.Errorf("%d MiB are in use", n/mib)
					}
					time.Sleep(time.Millisecond)
				}
				return nil
			}
			all := []*tally{c.add("ann", 60, time.Hour, upload), c.add("bob", 20, time.Hour, upload), c.add("cy", 20, time.Hour, upload)}
			time.Sleep(time.Minute)
			completed := 0
			for _, clients := range all {
				n, _ := clients.reset()
				completed += n
			}
			if completed != 100 {
				t.Errorf("%d of 100 uploads of %d MiB are complete", completed, size/mib)
			}
			c.stop()
			requireEmpty(t, b)
		})
	}
}

func TestBulkLoadLeavesRoomForItsUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, ctx := NewMemoryBudget(nil, testBudget), connect(t.Context(), "ann")
		var all []*Input
		add := func(ctx context.Context, bytes int64) error {
			in := b.NewInput(ctx, time.Second)
			all = append(all, in)
			return in.Add(ctx, bytes)
		}
		if err := add(ctx, testBudget); err != nil {
			t.Fatal(err)
		}
		if err := add(ctx, testBudget); !problem.Is(err, problem.Overloaded) {
			t.Errorf("a second bulk load gets %v", err)
		}
		admitted := 0
		for add(ctx, 4*mib+freeInput) == nil {
			admitted++
		}
		if admitted != 9 {
			t.Errorf("%d other inputs are admitted, want the user's share and the spare", admitted)
		}
		for name, err := range map[string]error{
			"a small input":     add(ctx, freeInput),
			"another user":      add(connect(t.Context(), "bob"), 4*mib),
			"a holder of locks": add(WithLocks(ctx), testBudget),
		} {
			if err != nil {
				t.Errorf("%s gets %v", name, err)
			}
		}
		for _, in := range all {
			in.Close()
		}
		requireEmpty(t, b)
	})
}

// The figures are the growth of a server's resident memory during one such request.
func TestStatementMemoryIsNearMeasurements(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text     string
		measured int64
	}{
		"narrow rows":  {strings.Repeat("(12345,67,'name 12345'),", 40_000), 138 * mib},
		"wide rows":    {strings.Repeat("(1234,1,'"+strings.Repeat("x", 4000)+"'),", 2000), 120 * mib},
		"long value":   {strings.Repeat("x", 3_900_000), 38 * mib},
		"array":        {strings.Repeat("12345,", 90_000), 121 * mib},
		"binary array": {strings.Repeat("\x00\x00\x00\x04\x00\x01\x02\x03", 90_000), 121 * mib},
	} {
		if got := StatementMemory(c.text); got < c.measured*2/3 || got > c.measured*3/2 || got != StatementMemory([]byte(c.text)) {
			t.Errorf("%s: the estimate is %d MiB, and the measurement %d MiB", name, got/mib, c.measured/mib)
		}
	}
	if got := StatementMemory("UPDATE accounts SET balance = balance + $1, seen = now() WHERE id = $2"); got > Negligible {
		t.Errorf("an ordinary statement needs %d bytes", got)
	}
}

func TestCrowdOfUploadsDoesNotFillTheLaneWithParts(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{5 * freeInput, 3 * mib} {
		synctest.Test(t, func(t *testing.T) {
			const writing = 100 * time.Millisecond
			b, c := NewMemoryBudget(nil, testBudget), newCrowd()
			defer c.stop()
			fitting := int(b.input.share() / reservationFor(size))
			uploads := c.add("ann", 12*fitting, 0, func(ctx context.Context) error {
				in := b.NewInput(ctx, 0)
				defer in.Close()
				for range size / freeInput {
					if err := in.Add(ctx, freeInput); err != nil {
						return err
					}
					time.Sleep(time.Microsecond)
				}
				time.Sleep(writing)
				return nil
			})
			time.Sleep(100 * writing)
			uploads.reset()
			time.Sleep(30 * writing)
			if done, _ := uploads.reset(); done < 30*fitting/3 {
				t.Errorf("%d uploads were completed, although %d fit at a time", done, fitting)
			}
		})
	}
}
