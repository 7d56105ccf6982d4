package coordinator

import (
	"testing"
	"time"
)

func TestIdleCostOfPassesIsBounded(t *testing.T) {
	t.Parallel()
	for _, offsets := range []int{1, 20_000, 100_000, 700_000} {
		pause := pauseAfter(offsets/OffsetsPerStep + 1)
		if perSecond := float64(offsets) / pause.Seconds(); perSecond > 35 || pause < expiryInterval {
			t.Errorf("%d offsets are read every %s", offsets, pause)
		}
	}
	if pause := pauseAfter(1_000_000); pause > 6*time.Hour {
		t.Errorf("offsets may expire %s late", pause)
	}
}
