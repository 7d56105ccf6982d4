package materializer

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// WriteSeries is WriteAll for the server's own batches of any tables of the first Raft group. Each must
// have a precondition that fails unless its predecessor was applied. It returns the first error.
func (w *Writer) WriteSeries(ctx context.Context, batches []*mutation.Batch) error {
	for _, written := range w.WriteAll(ctx, batches, log.ProposeOptions{}) {
		if written.Err != nil {
			return written.Err
		}
	}
	return nil
}
