package kafka

import (
	"log/slog"
	"strings"
	"testing"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

func TestStartWarnsOfTopicsThatHideTables(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.mustRun("topic shop.hidden 1\ntopic shop.other 1")
	d := definitions{k}
	all, err := ddl.Edit(k.state.Catalog()).CreateNamespace("shop", 1).Result()
	must(all, d.write(t.Context(), false, all, err))(t)
	table := catalog.NewTopicTable("hidden", catalog.Topic{Partitions: 1})
	table.Namespace, table.Topic = "shop", nil
	_, all, err = ddl.Edit(k.state.Catalog()).CreateTable(table, 1)
	must(all, d.write(t.Context(), false, all, err))(t)

	var logged strings.Builder
	o := k.server.o
	o.Logger, o.Registerer = slog.New(slog.NewTextHandler(&logged, nil)), nil
	must(o, must(New(o))(t).Close())(t)
	if got := logged.String(); !strings.Contains(got, "name=shop.hidden") || strings.Contains(got, "shop.other") {
		t.Errorf("the log is %q", got)
	}
}
