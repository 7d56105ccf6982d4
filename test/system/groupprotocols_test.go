package system

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTheManualNamesTheMissingGroupProtocols(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), brokerClient(t, k.server.Kafka))
	must(t, err)
	page, err := os.ReadFile("../../docs/reference/kafka-groups.md")
	must(t, err)
	_, limits, _ := strings.Cut(string(page), "## Limits")
	for proposal, heartbeat := range map[string]int16{"KIP-932": 76, "KIP-1071": 88} {
		offered := slices.ContainsFunc(versions.ApiKeys, func(key kmsg.ApiVersionsResponseApiKey) bool { return key.ApiKey == heartbeat })
		if listed := strings.Contains(limits, proposal); listed == offered {
			t.Errorf("%s is offered: %t, and listed as missing: %t", proposal, offered, listed)
		}
	}
}
