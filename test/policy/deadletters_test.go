package policy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// createTopic creates a topic as the editor and returns the error code.
func (w *world) createTopic(name string) int16 {
	c := w.kafka()
	defer c.Close()
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}}
	response, err := request.RequestWith(w.t.Context(), c.SeedBrokers()[0])
	must(w.t, err)
	return response.Topics[0].ErrorCode
}

func TestDeadLettersBelongToTheTableOwner(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	const withLetters = " (id INT PRIMARY KEY) WITH (dead_letters = true);"
	w.admin("GRANT CREATE ON SCHEMA kafka TO editor; CREATE TABLE plain (id INT PRIMARY KEY);" +
		"CREATE TABLE docs" + withLetters + "GRANT INSERT, UPDATE ON docs TO editor")
	for name, want := range map[string]int16{"docs": kerr.TopicAuthorizationFailed.Code, "plain": 0, "later": 0} {
		if got := w.createTopic("s." + name + ".dead_letters"); got != want {
			t.Errorf("creating the dead letters of %s: error %d, want %d", name, got, want)
		}
	}
	if got := w.outcome(`ALTER TABLE kafka."s.later.dead_letters" RENAME TO "s.docs.dead_letters"`); !strings.Contains(got, "is reserved") {
		t.Errorf("renaming a topic: %s", got)
	}
	for _, sql := range []string{
		"CREATE TABLE later" + withLetters, "ALTER TABLE plain SET (dead_letters = true)", "ALTER TABLE docs RENAME TO later",
	} {
		if reply := w.sql("", sql); reply.Error == nil || !strings.Contains(reply.Error.Message, "does not own table") {
			t.Errorf("%s: %+v", sql, reply.Error)
		}
	}

	// The topic's owner changes with the table's. The topic rejects records while the owners
	// differ.
	for _, step := range []struct {
		sql  string
		want error
	}{
		{"CREATE ROLE one; CREATE ROLE two; ALTER TABLE docs OWNER TO one", nil},
		{"ALTER TABLE docs OWNER TO two", nil},
		{`ALTER TABLE kafka."s.docs.dead_letters" OWNER TO editor`, kerr.InvalidRecord},
	} {
		w.admin(step.sql)
		if got := w.produce("1", hiddenMark); !strings.HasPrefix(got, fmt.Sprint(step.want)) {
			t.Errorf("after %s: %s", step.sql, got)
		}
	}
}

func TestGrantOnTheTopicOpensDeadLetters(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin("CREATE TABLE docs (id INT PRIMARY KEY) WITH (dead_letters = true); GRANT INSERT, UPDATE ON docs TO editor")
	w.produce("1", hiddenMark)
	for i, on := range []string{"SCHEMA kafka", `kafka."s.docs.dead_letters"`} {
		w.admin("GRANT CONSUME ON " + on + " TO editor")
		if got := w.fetch("docs.dead_letters"); strings.Contains(got, hiddenMark) != (i == 1) {
			t.Errorf("with CONSUME on %s: %s", on, got)
		}
	}
}
