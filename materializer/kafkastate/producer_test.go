package kafkastate

import (
	"encoding/hex"
	"testing"
)

func TestFormatOfProducers(t *testing.T) {
	for want, s := range map[string]producerState{"02000000000000": {epoch: 1}, "020000000000000702": {epoch: 1, transaction: 7, outcome: committed}} {
		if got := hex.EncodeToString(s.append(nil)); got != want {
			t.Errorf("%+v is %s, want %s", s, got, want)
		}
	}
}
