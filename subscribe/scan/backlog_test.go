package scan

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/log"
)

func TestOnlyABacklogNeedsASlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := &Scanner{Slots: admission.NewGate(admission.GateOptions{Limit: 1})}
		begin := func(b *Backlog) (int, error) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return b.Begin(ctx, s, limit)
		}
		var manySmall, oneLarge, current Backlog
		manySmall.Record(make([]log.Record, backlogRecords))
		oneLarge.Record([]log.Record{{Data: make([]byte, probeBytes)}})
		current.Record([]log.Record{{Data: []byte("a row")}})
		if n, err := begin(&manySmall); n != limit || err != nil {
			t.Errorf("with a free slot: %d, %v", n, err)
		}
		if _, err := begin(&oneLarge); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a free slot: %v", err)
		}
		if n, err := begin(&current); n != probeBytes || err != nil {
			t.Errorf("without a backlog: %d, %v", n, err)
		}
		manySmall.End()
		if n, err := begin(&oneLarge); n != limit || err != nil {
			t.Errorf("after the other's turn: %d, %v", n, err)
		}
		for _, b := range []*Backlog{&manySmall, &oneLarge, &current} {
			b.End()
		}
		if held := s.Slots.Held(); held != 0 {
			t.Errorf("%d slots remain held", held)
		}
	})
}
