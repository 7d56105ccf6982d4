package subscribe

import (
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
)

func TestWithholdingHistoryEndsAReplay(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("comments", catalog.Shared, 1, 1, "id BIGINT", "body TEXT")
	r.write(r.put(table, 1, "hidden"))
	r.write(r.put(table, 1, "mine"))
	s := r.subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT * FROM comments", Since: new(Earliest)})
	private := ddl.Alter(table)
	private.Options().PrivateHistory = true
	mutations, err := ddl.Edit(r.state.Catalog()).ReplaceTable(private.Table(), 0).Result()
	if err != nil {
		t.Fatal(err)
	}
	r.write(mutations...)
	if got := told(t, s, "mine"); strings.Contains(got, "hidden") || !strings.Contains(got, "reset, row mine") {
		t.Errorf("the subscriber receives %s", got)
	}
}
