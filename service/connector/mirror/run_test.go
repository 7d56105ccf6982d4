package mirror

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTimestampsSurviveTheOverflowInTheClient(t *testing.T) {
	for _, millis := range []int64{-1, 0, 1_800_000_000_123, 253_402_300_799_999, 1_800_000_000_123_456} {
		if got := millisOf(&kgo.Record{Timestamp: time.Unix(0, millis*1e6)}); got != millis {
			t.Errorf("got %d, want %d", got, millis)
		}
	}
}
