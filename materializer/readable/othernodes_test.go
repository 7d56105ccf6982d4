package readable

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/log"
)

func TestWritersNeverWaitForTheBacklogOfAnotherNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		o := &otherNodes{life: t.Context(), backlogs: map[log.TableID]*askedBacklog{}}
		o.ask = func(context.Context, *log.Placement, log.GroupID, log.TableID) (int64, error) {
			time.Sleep(time.Millisecond)
			if n := calls.Add(1); n < 4 {
				return 100 * n, nil
			}
			return 0, errors.New("no majority")
		}
		for i, step := range []struct {
			after time.Duration
			want  int64
		}{{0, 0}, {backlogInterval / 2, 100}, {backlogInterval, 100}, {backlogInterval / 2, 200}, {2 * backlogLifetime, 0}, {time.Second, 300}, {time.Second, 0}} {
			time.Sleep(step.after)
			for range 1000 {
				if got := o.backlog(2, 7); got != step.want {
					t.Fatalf("in step %d the backlog is %d, want %d", i, got, step.want)
				}
			}
		}
		if o.calls.Wait(); calls.Load() != 5 {
			t.Errorf("the writers have made %d calls", calls.Load())
		}
	})
}
