package policy

import (
	"fmt"
	"strings"
	"testing"
)

func TestLongTopicNameReachesItsOwnTopic(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	short := strings.Repeat("s", 63)
	long := short + strings.Repeat("-", 186)
	expand := strings.NewReplacer(
		"@table", short, "@short", "kafka."+short, "@long", `kafka."`+long+`"`).Replace
	w.admin("GRANT CREATE ON SCHEMA kafka TO editor")
	if a, b := w.createTopic(short), w.createTopic(long); a != 0 || b != 0 {
		t.Fatalf("creating the topics: errors %d and %d", a, b)
	}
	w.admin(expand(`ALTER TABLE @short OWNER TO other; ALTER TABLE @long OWNER TO other;
		INSERT INTO @long (key, value) VALUES ('a', '1'), ('b', '2');
		INSERT INTO @short (key, value) VALUES ('b', '3');
		GRANT SELECT ON @long TO editor; ALTER TABLE @long ENABLE ROW LEVEL SECURITY;
		CREATE TABLE @table (key BLOB PRIMARY KEY); INSERT INTO @table VALUES ('b');
		CREATE POLICY p ON @long USING (EXISTS (SELECT 1 FROM @table WHERE @table.key = @long.key))`))
	if got := w.outcome(expand("SELECT * FROM @short")); got == "ok" {
		t.Error("a grant on the long name opens the topic with the short name")
	}
	w.admin(expand("GRANT SELECT ON @short TO editor"))
	want := func(topic, values string) {
		t.Helper()
		got := w.statements(expand("SELECT 'values ' || string_agg(decode(value)) FROM "+topic), false)
		if !strings.Contains(got, fmt.Sprintf("%q", "values "+values)) {
			t.Errorf("%s: %s, want the values %s", topic, got, values)
		}
	}
	want("@long", "2")
	w.admin(expand("DROP TABLE @long"))
	want("@short", "3")
	if w.sql(w.token, expand(`SELECT * FROM @long`)).Error == nil {
		t.Error("the topic with the long name was not dropped")
	}
}
