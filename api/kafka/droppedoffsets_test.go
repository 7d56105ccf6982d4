package kafka

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

func TestOffsetsOfDroppedTopicsDoNotCount(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	create := func(name string) *catalog.Table {
		return k.createTable("app", name, 1, 1, column("id", datum.BigInt))
	}
	create("kept")
	dropped, renamed := create("dropped"), create("renamed")
	commitIn := func(group string, topics ...string) {
		q := kmsg.NewPtrOffsetCommitRequest()
		q.Group, q.Generation = group, -1
		for _, name := range topics {
			q.Topics = append(q.Topics, kmsg.OffsetCommitRequestTopic{
				Topic: name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}},
			})
		}
		must(q.RequestWith(t.Context(), k.consumer()))(t)
	}
	commitIn("one", "app.dropped")
	commitIn("all", "app.kept", "app.dropped.changes", "app.renamed", "app.renamed.changes")
	stranger := identity.NewContext(t.Context(), identity.Caller{Name: "eve"})
	if k.server.acls.MayUseGroup(stranger, "one", kmsg.ACLOperationRead) {
		t.Error("the group is open to a user who may not read its topic")
	}

	k.rename(renamed, "other")
	k.write(must(ddl.Edit(k.state.Catalog()).DropTable(dropped, false).Result())(t))
	again := &catalog.Table{
		Namespace: "app", Name: "dropped", Kind: dropped.Kind, Partitions: 1, Versions: dropped.Versions,
	}
	_, mutations, err := ddl.Edit(k.state.Catalog()).CreateTable(again, k.server.o.Clock.Now().UnixMicro())
	k.write(must(mutations, err)(t))
	if !k.server.acls.MayUseGroup(stranger, "one", kmsg.ACLOperationRead) {
		t.Error("the offset of a dropped topic closes the group")
	}
	if got := must(k.server.groups.GroupsWithOffsets())(t); !slices.Equal(got, []string{"all"}) {
		t.Errorf("the groups are %q", got)
	}
	eventually(t, "the rows of the dropped topic alone to be removed", func() bool {
		const columnTopic = 1
		left := k.systemColumn(catalog.SystemConsumerGroups, columnTopic)
		return slices.Equal(left, []string{"app.kept", "app.renamed", "app.renamed.changes"})
	})
}
