package mirror

import (
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/service/connector"
)

func TestASourceThatGainsTopicIDsIsTheSame(t *testing.T) {
	none := fmt.Sprintf("%x", [16]byte{})
	for _, c := range []struct {
		name     string
		stored   position
		skip     uint64
		reported []string
		replaced bool
	}{
		{name: "upgrade", stored: position{Topic: none}, reported: []string{none, "a"}},
		{name: "rolling upgrade", stored: position{Topic: none}, reported: []string{"a", none, "a"}},
		{name: "SKIP after a false report", stored: position{Topic: none, Replaced: true}, skip: 1, reported: []string{"a"}},
		{name: "created again after the upgrade", stored: position{Topic: none}, reported: []string{"a", none, "b"}, replaced: true},
	} {
		run := &copier{Worker: &connector.Worker{Connector: new(connector.Connector)}, at: c.stored}
		run.Restarts, run.at.Offsets, run.at.Current = map[log.TableID]uint64{0: c.skip}, []int64{7}, 1
		for i, id := range c.reported {
			run.restart(&extent{id: id})
			if want := c.replaced && i == len(c.reported)-1; run.at.Replaced != want || !slices.Equal(run.at.Offsets, []int64{7}) {
				t.Errorf("%s, after report %d: %s", c.name, i, &run.at)
			}
		}
	}
}
