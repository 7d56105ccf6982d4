package livetable

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Source starts a live query and returns its events, one for each row, as GET /v1/subscribe sends
// them. They end when ctx does.
type Source func(ctx context.Context) iter.Seq2[wire.LiveEvent, error]

// Lost is the event by which a source tells that the connection was lost, and that it tries to go
// on. Its data is an object with a message. Any other event says that it has gone on.
const Lost = "lost"

// frameInterval is the minimum time between two frames.
const frameInterval = 50 * time.Millisecond

// Show follows a live query on a terminal until ctx or the query ends. It returns the error that
// ended the query, or nil if ctx ended. It does not write to the terminal until the query has
// started. It calls size for the window size before each frame. Colours are omitted if NO_COLOR is
// set.
func Show(ctx context.Context, source Source, out io.Writer, size func() (columns, rows int)) error {
	return showWithClock(ctx, clock.System{}, source, out, size)
}

// showWithClock is Show with the clock that determines how long changed rows stay marked.
func showWithClock(ctx context.Context, c clock.Clock, source Source, out io.Writer, size func() (columns, rows int)) error {
	ctx, cancel := context.WithCancel(ctx)
	events := follow(ctx, source)
	defer func() {
		cancel()
		for range events { // until the source has ended
		}
	}()
	s := &screen{out: out, size: size, colour: os.Getenv("NO_COLOR") == "", table: newTable()}
	err := s.run(ctx, c, events)
	if closed := s.close(); err == nil {
		err = closed
	}
	return err
}

// told is what a source has yielded.
type told struct {
	event wire.LiveEvent
	err   error
}

// follow reads a source in a goroutine, which ends with ctx and closes the channel.
func follow(ctx context.Context, source Source) <-chan told {
	events := make(chan told)
	go func() {
		defer close(events)
		for event, err := range source(ctx) {
			select {
			case events <- told{event, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return events
}

// run applies the events, and draws what has changed at most once each frame.
func (s *screen) run(ctx context.Context, c clock.Clock, events <-chan told) error {
	tick := time.NewTicker(frameInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			if err := s.refresh(c.Now()); err != nil {
				return err
			}
		case e, ok := <-events:
			switch {
			case !ok || e.err != nil && ctx.Err() != nil:
				return nil
			case e.err != nil:
				return e.err
			}
			if err := s.table.apply(e.event, c.Now()); err != nil {
				return fmt.Errorf("read an event of the live query: %w", err)
			}
		}
	}
}
