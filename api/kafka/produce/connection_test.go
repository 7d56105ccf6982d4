package produce

import (
	"testing"
	"testing/synctest"
)

// The request between two for one partition may be for another, and have its answers first.
func TestTurnIsDoneWithThoseBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Connection
		first, second := o.next(), o.next()
		go second.end()
		synctest.Wait()
		select {
		case <-second.done:
			t.Error("the second request is done before the first")
		default:
		}
		first.end()
		<-second.done
	})
}
