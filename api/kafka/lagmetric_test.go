package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/admin/broker"
)

func TestLagMetric(t *testing.T) {
	t.Parallel()
	r := prometheus.NewRegistry()
	k := startStack(t, func(o *Options) { o.Registerer = r })
	sensors := k.sensors(2)
	k.putBatch(sensors, 0, 10)
	for group, to := range map[string]broker.Target{"early": broker.ToEarliest, "late": broker.ToLatest} {
		must(k.server.admin.ResetOffsets(identity.NewContext(t.Context(), identity.Root), broker.Reset{Group: group, Topic: "iot.sensors", To: to}))(t)
	}
	k.putBatch(sensors, 10, 3)
	var got []string
	for _, family := range must(r.Gather())(t) {
		for _, m := range family.GetMetric() {
			if family.GetName() == "kalam_kafka_consumer_group_lag" {
				got = append(got, fmt.Sprintf("%s %s %v", m.GetLabel()[0].GetValue(), m.GetLabel()[1].GetValue(), m.GetGauge().GetValue()))
			}
		}
	}
	if want := []string{"early iot.sensors 13", "late iot.sensors 3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
