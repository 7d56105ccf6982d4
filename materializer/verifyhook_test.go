package materializer_test

import (
	"context"
	"io"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/verify"
)

// The tests within the package cannot import verify, which imports it.
func init() {
	materializer.Verify = func(ctx context.Context, v *materializer.View, h materializer.History, progress io.Writer) (int64, []materializer.Difference, error) {
		rows, found, err := verify.Tables(ctx, v, h, progress)
		var diffs []materializer.Difference
		for _, d := range found {
			diffs = append(diffs, materializer.Difference(d))
		}
		return rows, diffs, err
	}
}
