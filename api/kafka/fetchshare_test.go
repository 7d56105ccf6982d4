package kafka

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestConsumersShareTheMemoryOfFetches(t *testing.T) {
	t.Parallel()
	const memory = 1 << 20
	k := startStack(t, func(o *Options) { o.FetchMemory = memory })
	sensors := k.sensors(1)
	for id := range int64(40) {
		k.putRow(sensors, id, strings.Repeat("x", 30<<10))
	}
	size := func(c *wire) int {
		return len(exchange[*kmsg.FetchResponse](c, fetchRequest(0, 0)).Topics[0].Partitions[0].RecordBatches)
	}
	first, others := k.dial(), []*wire{k.dial(), k.dial(), k.dial()}
	alone := size(first)
	for _, c := range others {
		size(c)
	}
	if shared := size(first); alone < memory*3/4 || shared < memory/8 || shared > memory/4 {
		t.Errorf("%d bytes alone, %d beside three other consumers", alone, shared)
	}
	others[0].Close()
	for _, c := range others[1:] {
		exchange[*kmsg.FetchResponse](c, fetchRequest(40, 0)) // they have caught up
	}
	k.eventually("the share grows again", func() bool { return size(first) == alone })
}
