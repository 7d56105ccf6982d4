package cluster

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestCanceledCopyDoesNotFailOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f Files
		canceled, result := make(chan struct{}), make(chan error)
		go f.shareCopy("a", func() error { <-canceled; return context.Canceled })
		synctest.Wait()
		go func() { result <- f.shareCopy("a", func() error { return nil }) }()
		synctest.Wait()
		close(canceled)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
