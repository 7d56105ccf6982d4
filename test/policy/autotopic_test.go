package policy

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// askFor requests the metadata of a topic as the editor, with automatic creation. It returns the
// error code.
func (w *world) askFor(name string) int16 {
	c := w.kafka()
	defer c.Close()
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation, request.Topics = true, []kmsg.MetadataRequestTopic{{Topic: &name}}
	response, err := request.RequestWith(w.t.Context(), c.SeedBrokers()[0])
	must(w.t, err)
	return response.Topics[0].ErrorCode
}

func TestRightsOnAutomaticTopics(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	refused := kerr.TopicAuthorizationFailed.Code
	w.admin("CREATE SCHEMA closed; GRANT CONSUME ON SCHEMA kafka TO editor")
	if got := w.askFor("plain"); got != refused {
		t.Errorf("without CREATE: error %d", got)
	}
	w.admin("GRANT CREATE ON SCHEMA kafka TO editor")
	for name, want := range map[string]int16{
		"plain": 0, "shop.own": 0, "shop.others": 0, "shop.granted": 0, "shop.altered": 0, "old": 0, "closed.t": refused,
	} {
		if got := w.askFor(name); got != want {
			t.Errorf("asking for %s: error %d, want %d", name, got, want)
		}
	}

	w.admin(`ALTER TABLE kafka."shop.others" OWNER TO other; GRANT PRODUCE ON kafka."shop.granted" TO other;
		ALTER TABLE kafka."shop.altered" SET (ttl = '1 day'); ALTER TABLE kafka.old RENAME TO "shop.renamed";
		CREATE SCHEMA shop; GRANT CREATE ON SCHEMA shop TO editor`)
	for _, name := range []string{"others", "granted", "altered", "renamed"} {
		if got := w.outcome("CREATE TABLE shop." + name + " (id INT PRIMARY KEY)"); !strings.Contains(got, "would not reach table") {
			t.Errorf("replacing the topic shop.%s: %s", name, got)
		}
	}
	if got := w.outcome("CREATE TABLE shop.own (id INT PRIMARY KEY)"); got != "ok" {
		t.Errorf("replacing the editor's own topic: %s", got)
	}
	if got := w.outcome(`ALTER TABLE kafka.plain RENAME TO __consumer_offsets`); !strings.Contains(got, "internal topic") {
		t.Errorf("taking the name of an internal topic: %s", got)
	}
	w.admin("GRANT other TO editor")
	if got := w.outcome("CREATE TABLE shop.others (id INT PRIMARY KEY)"); !strings.Contains(got, "would not reach table") {
		t.Errorf("replacing a topic that was given away, as a member of its owner: %s", got)
	}
}

func TestMetadataDoesNotRevealTopics(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin(`GRANT CREATE ON SCHEMA kafka TO editor; CREATE TABLE "default".secret (id INT PRIMARY KEY)`)
	if got := w.askFor("hidden"); got != 0 {
		t.Fatalf("creating a topic: error %d", got)
	}
	w.admin("ALTER TABLE kafka.hidden OWNER TO other; REVOKE CREATE ON SCHEMA kafka FROM editor")
	refused, unknown := kerr.TopicAuthorizationFailed.Code, kerr.UnknownTopicOrPartition.Code
	for _, c := range []struct {
		grant string
		want  [3]int16
	}{
		{`CREATE ON SCHEMA "default"`, [3]int16{refused, refused, refused}},
		{`CONSUME ON SCHEMA "default"`, [3]int16{unknown, 0, unknown}},
		{`SELECT ON kafka.hidden`, [3]int16{refused, 0, unknown}},
		{`CONSUME ON kafka.hidden`, [3]int16{0, 0, unknown}},
	} {
		w.admin("GRANT " + c.grant + " TO editor")
		if got := [3]int16{w.askFor("hidden"), w.askFor("secret"), w.askFor("missing")}; got != c.want {
			t.Errorf("with %s: errors %v, want %v", c.grant, got, c.want)
		}
		for i, name := range []string{"hidden", "secret", "missing"} {
			want := refused
			if c.want[i] == 0 {
				want = kerr.TopicAlreadyExists.Code
			}
			if got := w.createTopic(name); got != want {
				t.Errorf("with %s: creating %s: error %d, want %d", c.grant, name, got, want)
			}
		}
	}
}
